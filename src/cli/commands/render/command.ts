/**
 * `rollcall render TEMPLATE:OUT`: renders configuration files from the catalog and keeps them up to
 * date, like consul-template.
 */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { HOOK_MS_DEFAULT, RENDER_DEBOUNCE_MS_DEFAULT } from '../../../model/client-limits.js';
import { type Command, withClient } from '../../context.js';
import { UsageError } from '../../errors.js';
import { leaveInitToShell, untilSignal } from '../../exec/signals.js';
import type { Rendering } from './runner.js';

const LANGUAGE = `
A template is a text with Mustache tags. What stands between {{#service web}} and {{/service web}} is written for
each server of web that receives traffic; what stands between {{^service web}} and {{/service web}}, when none does.
A drained, starting or DOWN server is never written. Each server has id, sequence, address, ip (empty for a host
name), port, hostPort, url, protocol, basePath, weight (1 to 256), zone, state, suspect (true if it timed out and is
served as a last resort), tags.NAME and ports.NAME, as in {{address}}.
Characters that could begin another line or directive are written as _; {{{tags.NAME}}} writes them as they are.

Ready templates are in cluster/render of this package: nginx, haproxy, envoy and hosts. Copy one, and replace web.

Files are replaced as a whole, and only when something differs. They stay as they are while the cluster cannot be
reached: a service is empty only if the cluster confirmed it. --exec runs after the first look, and then whenever a
file has changed. If it fails, it is reported and repeated until it succeeds, after 1 s, 2 s, 4 s, up to a minute.

Exit codes: with --once 0 when all is written and --exec succeeded, 1 when it failed. Otherwise the command
runs until a signal ends it (143 after SIGTERM).`;

interface RenderFlags {
  readonly exec?: string;
  readonly once?: boolean;
  readonly debounce: number;
  readonly execTimeout: number;
}

export function addRender(program: Command): void {
  const command: Command = program
    .child('render', 'keep configuration files as the servers are, and reload who reads them')
    .argument('<template[:out]...>', 'a template, and the file it makes (default: standard output)')
    .option('--exec <command>', 'run this shell command when a file has changed')
    .option('--once', 'write the files once, and end')
    .duration(
      '--debounce <duration>',
      'wait until nothing changed for this long',
      RENDER_DEBOUNCE_MS_DEFAULT,
    )
    .duration('--exec-timeout <duration>', 'end a run that takes longer', HOOK_MS_DEFAULT)
    .action((places: string[], flags: RenderFlags) => runRender(command, places, flags))
    .examples([
      [
        "nginx.mustache:/etc/nginx/conf.d/web.conf --exec 'nginx -s reload'",
        'nginx knows who is there',
      ],
      ['--once hosts.mustache', 'see what a template makes'],
    ])
    .addHelpText('after', LANGUAGE);
}

async function runRender(
  command: Command,
  places: readonly string[],
  { exec, once = false, debounce, execTimeout }: RenderFlags,
): Promise<void> {
  const { keepRendered } = await import('./runner.js');
  const renderings = await Promise.all(places.map(renderingAt));
  checkOuts(renderings);
  if (exec !== undefined) leaveInitToShell();
  const times = { debounceMs: debounce, timeoutMs: execTimeout };
  const plan = { renderings, command: exec, ...times, isOnce: once };
  await withClient(command, async (client) => {
    // Fail fast if the cluster is unreachable at startup. Later connection losses are tolerated.
    await client.ready();
    await untilSignal((signal) => keepRendered(client, plan, signal));
  });
}

async function renderingAt(place: string): Promise<Rendering> {
  const [path = '', out, ...rest] = place.split(':');
  if (path === '' || out === '' || rest.length > 0)
    throw new UsageError(`"${place}" is not TEMPLATE or TEMPLATE:OUT`, 'name one file or two');
  const { readTemplate } = await import('./template.js');
  const text = await readFile(path, 'utf8');
  try {
    return { template: readTemplate(text), out: out && resolve(out), path: resolve(path) };
  } catch (error) {
    throw new UsageError(`${path}: ${(error as Error).message}`, 'see `rollcall render --help`');
  }
}

/**
 * Rejects output paths that are used twice, which would be rewritten forever, or that would
 * overwrite a template.
 */
function checkOuts(renderings: readonly Rendering[]): void {
  const taken = new Set(renderings.map(({ path }) => path));
  for (const { out } of renderings) {
    if (out === undefined) continue;
    if (taken.has(out))
      throw new UsageError(
        `${out} would be written over: it is a template, or made by another`,
        'give each template a file of its own',
      );
    taken.add(out);
  }
}
