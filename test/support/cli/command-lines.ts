/** Finds the `rollcall` command lines in documents, deployment files and source code. */

export interface CommandLine {
  /** The unquoted arguments. A value that is computed at run time is `$X`. */
  readonly words: readonly string[];
  /** Whether it is part of a sentence, which may name a command without its arguments. */
  readonly isInline: boolean;
}

const FENCE = /^[ \t]*```(\w*)[^\n]*\n([\s\S]*?)^[ \t]*```$/gm;
/** Matches `rollcall` where a shell or a service manager would run it. */
const INVOCATION =
  /(?:^\s*|[$|;&] |[$<]\(|\b(?:npx|sudo|exec|do|then|if|until|watch) | --no | -- |\b[A-Z_]+=\S* |^Exec\w+=\S* ?|\/bin\/|(?:docker|ssh|sudo) .* )rollcall (?=([a-z-].*))/g;

export function findCommandLines(path: string, text: string): CommandLine[] {
  if (/\.(tsx?|mjs)$/.test(path)) return findInSource(text);
  if (!path.endsWith('.md')) return [...findInline(text), ...findInScript(text, false)];
  const blocks = [...text.matchAll(FENCE)].map(([, , block]) => block!);
  return [
    ...findInline(text.replace(FENCE, '').replaceAll('\\|', '|')),
    ...blocks.flatMap((block) => [...findInScript(block, false), ...findInline(block)]),
  ];
}

function findInline(text: string): CommandLine[] {
  return [...text.matchAll(/`([^`]+)`/g)].flatMap(([, span]) =>
    findInScript(span!.replace(/\s*\n\s*(?:(?:#|\/\/) )?/g, ' '), true),
  );
}

function findInScript(script: string, isInline: boolean): CommandLine[] {
  const lines = script.replace(/\\\n\s*/g, ' ').split('\n');
  return lines
    .filter((line) => line.includes('rollcall ') && !line.includes('[options]'))
    .flatMap((line) => [...line.matchAll(INVOCATION)])
    .map(([, rest]) => ({ words: splitWords(rest!), isInline }));
}

/** Splits a command line into unquoted words, up to the first shell operator or comment. */
function splitWords(line: string): string[] {
  const text = line.replace(/\{\{.*?\}\}|\$\(\(.*?\)\)|[$<]\([^()]*\)/g, '$X');
  const words = text.match(/(?:'[^']*'|"(?:\\.|[^"\\])*"|[^\s'";)`])+|[;)`]/g) ?? [];
  const end = words.findIndex((word) => /^(?:[#|&;)`<]|\d?>)/.test(word));
  return words
    .slice(0, end < 0 ? undefined : end)
    .map((word) => (word === '...' ? '…' : word.replace(/'([^']*)'|"([^"]*)"/g, '$1$2')));
}

/** Searches strings and JSX, but not comments. */
function findInSource(source: string): CommandLine[] {
  const text = source
    .replace(/^\s*(?:\/\*|\*|\/\/).*$/gm, '')
    .replace(/['`] \+\n\s*['`]/g, '')
    .replace(/\$\{(?:\w+\.join\(' '\)|\w*[fF]lags)\}/g, '…')
    .replace(/\$\{describeInstanceName\(\w+\)\}/g, '$X/$X')
    .replace(/\$\{(?![^{}]*(?:rollcall |formatCommand))[^{}]*\}/g, '$X');
  const quoted = text.matchAll(/(['"`])(?:npx )?rollcall ([a-z-].*?)\\?\1|<code>rollcall (.*?)</g);
  return [
    // A string with a line break is a file header or a message.
    ...[...quoted]
      .filter(([match]) => !match.includes('\\n'))
      .map(([, , string, jsx]) => ({
        words: splitWords(string ?? jsx!.replace(/\{.*?\}/g, '$X')),
        isInline: true,
      })),
    ...findUiCommands(text),
  ];
}

/** Finds the commands that the web UI builds with `formatCommand`, with all their optional flags. */
function findUiCommands(source: string): CommandLine[] {
  const text = source.replace(/\.\.\.\(\w+ \? (?:\[\] : )?\[('[^']*')\](?: : \[\])?\)/g, '$1');
  const calls = text.matchAll(
    /(?:formatCommand\(\[(.*)\]|const args = \[(.*)\];[\s\S]*?formatCommand\(args)(?:, \{([^}]*)\})?/g,
  );
  return [...calls].map(([, inline, declared, options = '']) => {
    const args = (inline ?? declared)!
      .replaceAll('`', "'")
      .split(', ')
      .map((item) => /^'(.*)'$/.exec(item)?.[1] ?? (/^\.\.\..*\(/.test(item) ? '…' : '$X'));
    const names = [...options.matchAll(/(?:^|,)\s*'?([\w-]+)/g)];
    return {
      words: [...args, ...names.flatMap(([, name]) => [`--${name}`, '$X'])],
      isInline: false,
    };
  });
}
