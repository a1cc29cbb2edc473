/** Shell quoting for suggested commands that users paste into a shell. */

/** Quotes an argument for a POSIX shell if necessary. Names may contain any character. */
export function shellQuote(argument: string): string {
  return /^[\w@%+=:,./-]+$/.test(argument) ? argument : `'${argument.replaceAll("'", `'\\''`)}'`;
}

/** A value in a command template. A list gives one argument for each item, and may have options. */
type CommandValue = string | number | readonly string[];

interface Argument {
  readonly text: string;
  /** Whether the argument begins with a value of the template, such as a name. */
  readonly isValue: boolean;
}

/**
 * Template tag that builds a command line. It quotes each argument that contains a value, and
 * leaves the others as they are written. Operands must precede options in the template.
 */
export function shellCommand(parts: TemplateStringsArray, ...values: CommandValue[]): string {
  const remaining = [...values];
  const args = parts
    .join('\0')
    .split(' ')
    .flatMap((word): Argument[] => {
      if (!word.includes('\0')) return [{ text: word, isValue: false }];
      const [list] = remaining;
      if (typeof list === 'object') {
        remaining.shift();
        return list.map((item) => ({ text: shellQuote(item), isValue: !/^--[a-z-]+$/.test(item) }));
      }
      const text = word.replaceAll('\0', () => String(remaining.shift()));
      return [{ text: shellQuote(text), isValue: word.startsWith('\0') }];
    });
  return protectOperands(args).join(' ');
}

/** Like `shellCommand`, between backticks, for a command inside a sentence. */
export function inlineCommand(parts: TemplateStringsArray, ...values: CommandValue[]): string {
  return `\`${shellCommand(parts, ...values)}\``;
}

/**
 * Splits a message at its backticks, so that the odd items are code. A backtick in a quoted argument
 * does not end a command.
 */
export function splitInlineCode(message: string): string[] {
  return message.split(/`((?:[^`'\\]|\\.|'[^']*')*)`/);
}

/** Moves the operands behind `--` if one begins with a dash, and would be parsed as an option. */
function protectOperands(args: readonly Argument[]): string[] {
  const texts = args.map(({ text }) => text);
  const start = texts.findIndex((text) => /^'?-/.test(text));
  if (!args[start]?.isValue) return texts;
  const rest = args.slice(start);
  const optionsStart = rest.findIndex(({ text, isValue }) => !isValue && text.startsWith('-'));
  const operands = texts.splice(start, optionsStart < 0 ? rest.length : optionsStart);
  if (!texts.includes('--')) texts.push('--');
  texts.splice(texts.indexOf('--') + 1, 0, ...operands);
  return texts;
}
