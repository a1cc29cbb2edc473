/** `rollcall apply` and `rollcall export`: the cluster's configuration as YAML files. */
import type { Command } from '../../command-helpers.js';
import { EXIT, UsageError } from '../../errors.js';
import { REASON_HELP } from '../../instance-actions.js';
import type { ApplyFlags } from './run.js';

export function addApply(program: Command): void {
  const command = program.child('apply', 'make access rules, quotas and services match YAML files');
  command
    .requiredOption('-f, --file <path>', 'a YAML file, or a directory of them', parseOnePath)
    .option('--prune', 'also delete the resources that are not in the files')
    .option(
      '--force',
      'allow deregistering over 30 % of a service, ending a lock, or too low a quota',
    )
    .option('--reason <text>', REASON_HELP)
    .dryRun()
    .procedureAction(async (client, flags: ApplyFlags) =>
      (await import('./run.js')).runApply(command, client, flags),
    )
    .examples([
      ['-f config', 'create and update; delete nothing'],
      ['-f config --prune --dry-run', `print a diff, and exit with ${EXIT.drift} if there is one`],
    ]);
}

/** Commander would keep the last path, and `--prune` would delete the resources of the others. */
function parseOnePath(path: string, previous: string | undefined): string {
  if (previous === undefined) return path;
  throw new UsageError('--file was given twice', 'put the files into one directory');
}

export function addExport(program: Command): void {
  const command = program.child('export', 'write the YAML files that `apply` reads');
  command
    .argument('[directory]', 'a new or empty directory (default: standard output)')
    .procedureAction(async (client, directory: string | undefined) =>
      (await import('./run.js')).runExport(command, client, directory),
    )
    .examples([['config', 'one file for each namespace, and a JSON Schema']]);
}
