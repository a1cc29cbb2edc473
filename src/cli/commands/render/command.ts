/**
 * `rollcall render TEMPLATE:OUT`: renders configuration files from the catalog and keeps them up to
 * date, like consul-template.
 */
import { resolve } from 'node:path';
import { readTextFile } from '../../../common/lib/fs/read-text-file.js';
import {
  HOOK_MS_DEFAULT,
  RENDER_DEBOUNCE_MS_DEFAULT,
} from '../../../common/model/client-limits.js';
import { type Command, withClient } from '../../command-helpers.js';
import { UsageError } from '../../errors.js';
import { execInitShellIfPid1, runUntilSignal } from '../../exec/signals.js';
import { TEMPLATE_BYTES_MAX } from '../../limits.js';
import { withBackgroundOutput } from '../../standard-streams.js';
import { IS_WINDOWS } from '../../windows.js';
import type { Rendering } from './render-loop.js';

const TEMPLATE_HELP = `
Templates use Mustache syntax. The section between {{#service web}} and {{/service web}} is rendered once for
each server of web that receives traffic; the section between {{^service web}} and {{/service web}} if none does.
A drained, starting or DOWN server is never included. Each server has id, sequence, address, ip, port,
hostPort, ipPort, url, protocol, tls, basePath, weight (1 to 256), zone, state, suspect (true if it timed out and is
served as a last resort), primary, tags.NAME and ports.NAME, as in {{address}}. In ip and ipPort, a host name is resolved:
a template that uses either omits a server whose name does not resolve, with a warning.
{{#service https://web/shop}} has only the servers with TLS and that base path, and http://web those with neither.
Characters that could start a new line or directive are replaced with _; {{{tags.NAME}}} leaves them unescaped.

Example templates are in cluster/render of this package: nginx, haproxy, envoy and hosts. Copy one, and replace web.

Files are replaced atomically, and only if their content changes. They stay unchanged while the cluster cannot be
reached: a service is empty only if the cluster confirmed it. --exec runs after the first render, and then whenever a
file has changed. If it fails, it is reported and retried until it succeeds, with a backoff of 1 s, 2 s, 4 s, up to a minute.

Exit codes: with --once, 0 if all files were written and --exec succeeded, 1 on failure. Otherwise the command
runs until a signal stops it (143 after SIGTERM). It exits with 3 if no member responds at the start.`;

interface RenderFlags {
  readonly exec?: string;
  readonly once?: boolean;
  readonly debounce: number;
  readonly execTimeout: number;
}

export function addRender(program: Command): void {
  const command: Command = program
    .child('render', 'render templates from the catalog and run a reload command when they change')
    .argument('<template[:out]...>', 'a template and its output file (default: standard output)')
    .option('--exec <command>', 'run this shell command when a file has changed')
    .option('--once', 'render the files once and exit')
    .duration(
      '--debounce <duration>',
      'render only after no change for this long',
      RENDER_DEBOUNCE_MS_DEFAULT,
    )
    .duration('--exec-timeout <duration>', 'timeout of the --exec command', HOOK_MS_DEFAULT)
    .action((templateArgs: string[], flags: RenderFlags) => runRender(command, templateArgs, flags))
    .examples([
      [
        "nginx.mustache:/etc/nginx/conf.d/web.conf --exec 'nginx -s reload'",
        'keep the upstream servers of nginx up to date',
      ],
      ['--once hosts.mustache', 'print the rendered template'],
    ])
    .addHelpText('after', TEMPLATE_HELP);
}

async function runRender(
  command: Command,
  templateArgs: readonly string[],
  { exec, once = false, debounce, execTimeout }: RenderFlags,
): Promise<void> {
  const { runRenderLoop } = await import('./render-loop.js');
  const renderings = await Promise.all(templateArgs.map(loadRendering));
  validateOutputPaths(renderings);
  if (exec !== undefined) execInitShellIfPid1();
  const timing = { debounceMs: debounce, timeoutMs: execTimeout };
  const plan = { renderings, command: exec, ...timing, isOnce: once };
  await withClient(command, async (client) => {
    // Fail fast if the cluster is unreachable at startup. Later connection losses are tolerated.
    await client.ready();
    await runUntilSignal((signal) =>
      withBackgroundOutput(() => runRenderLoop(client, plan, signal)),
    );
  });
}

/** The colon between TEMPLATE and OUT. On Windows, that of a drive letter belongs to its path. */
const PATH_SEPARATOR = IS_WINDOWS ? /(?<!(?:^|:)[a-z]):|:(?![\\/])/i : ':';

async function loadRendering(templateArg: string): Promise<Rendering> {
  const [path = '', outputPath, ...extraParts] = templateArg.split(PATH_SEPARATOR);
  if (path === '' || outputPath === '' || extraParts.length > 0)
    throw new UsageError(
      `"${templateArg}" is not TEMPLATE or TEMPLATE:OUT`,
      'specify a template, optionally followed by :OUT',
    );
  const { parseTemplate } = await import('./template.js');
  try {
    return {
      template: parseTemplate(readTextFile(path, TEMPLATE_BYTES_MAX)),
      out: outputPath && resolve(outputPath),
      path: resolve(path),
    };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall !== undefined) throw error;
    throw new UsageError(`${path}: ${(error as Error).message}`, 'see `rollcall render --help`');
  }
}

/**
 * Rejects output paths that are used twice, which would be rewritten forever, or that would
 * overwrite a template.
 */
function validateOutputPaths(renderings: readonly Rendering[]): void {
  const usedPaths = new Set(renderings.map(({ path }) => path));
  for (const { out } of renderings) {
    if (out === undefined) continue;
    if (usedPaths.has(out))
      throw new UsageError(
        `${out} would be overwritten: it is a template, or the output of another template`,
        'give each template its own output file',
      );
    usedPaths.add(out);
  }
}
