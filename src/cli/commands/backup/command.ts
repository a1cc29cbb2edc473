/**
 * `rollcall backup save|show|check|restore` and `rollcall recover`: back up the cluster state
 * to a file, and restore a cluster from a backup or from surviving data directories.
 */

import { auditInfo } from '../../../client/admin/audit-actor.js';
import { type Command, type Flags, resolveEndpoints } from '../../command-helpers.js';
import type { RecoverFlags, RestoreFlags } from '../../member/recover.js';

const FILE_HELP = 'backup file; - for standard input';

export function addBackup(program: Command): void {
  const group = program
    .child('backup', 'save, show, check or restore a backup of the cluster')
    .examples([
      ['save rollcall.backup', 'back up a running cluster'],
      ['restore rollcall.backup --to /var/lib/rollcall2', 'create a new single-member cluster'],
    ]);
  const command: Command = group
    .child('save', 'save all data of the cluster to a file')
    .argument('<file>', 'output file, written atomically; - for standard output')
    .action(async (file: string) =>
      (await import('./save.js')).saveBackup(file, resolveEndpoints(command)),
    )
    .examples([
      ['rollcall.backup', 'includes every write acknowledged so far'],
      ['- | zstd > rollcall.backup.zst', 'compress the backup'],
    ]);
  group
    .child('show', 'show the cluster, the time and the size of a backup')
    .argument('<file>', FILE_HELP)
    .output()
    .action(async (file: string, { output }: Flags) =>
      (await import('./show.js')).inspectBackup(file, output),
    )
    .examples([
      ['rollcall.backup', 'also reads and verifies the whole file'],
      ['rollcall.backup -o json', 'for scripts'],
    ]);
  group
    .child('check', 'verify all checksums of a backup; exit code 1 if it is corrupt')
    .argument('<file>', FILE_HELP)
    .action(async (file: string) => (await import('./show.js')).verifyBackup(file))
    .examples([
      ['rollcall.backup', 'check a backup before you need it'],
      ['zstd -dc rollcall.backup.zst | rollcall backup check -', 'verify a compressed backup'],
    ]);
  group
    .child('restore', 'create a single-member cluster from a backup')
    .argument('<file>', FILE_HELP)
    .requiredOption('--to <dir>', 'the new data directory')
    .option('--name <name>', 'name of the new member (default: the member that made the backup)')
    .option(
      '--replace <cluster>',
      'replace the backed-up cluster with this name: its clients continue here, its old members stop permanently',
    )
    .option('--keep-old-data', 'keep existing data in --to by moving it to a subdirectory before-…')
    .action(async (file: string, flags: Omit<RestoreFlags, 'actor'>) =>
      (await import('../../member/recover.js')).runRestore(file, { ...flags, ...auditInfo({}) }),
    )
    .examples([
      ['rollcall.backup --to /var/lib/rollcall2', 'restore as a separate cluster'],
      [
        'rollcall.backup --to /var/lib/rollcall2 --replace rollcall',
        'replace the cluster named rollcall',
      ],
    ]);
}

export function addRecover(program: Command): void {
  program
    .child(
      'recover',
      'recover a cluster that lost most of its disks, from the surviving data directories',
    )
    .argument('<dirs...>', 'all surviving data directories; their members must be stopped')
    .requiredOption(
      '--to <dir>',
      'the new data directory; if it is also a source directory, its old data moves to a subdirectory',
    )
    .option('--accept-data-loss', 'perform the recovery; without this flag it is a dry run')
    .option('--cluster <name>', 'name of the cluster (default: rollcall)')
    .option(
      '--join-secret-file <file>',
      'join secret, used to check that the old members are stopped',
    )
    .option(
      '--tls-cert <file>',
      'member certificate, used to check that the old members are stopped',
    )
    .option('--tls-key <file>', 'private key for --tls-cert')
    .option('--tls-ca <file>', 'CA certificates of the members')
    .output()
    .action(async (dirs: readonly string[], flags: Omit<RecoverFlags, 'actor'>) =>
      (await import('../../member/recover.js')).runRecover(dirs, { ...flags, ...auditInfo({}) }),
    )
    .examples([
      [
        '/mnt/r1 /mnt/r3 --to /var/lib/rollcall2',
        'dry run: show the newest directory and what may be lost',
      ],
      [
        '/mnt/r1 /mnt/r3 --to /var/lib/rollcall2 --accept-data-loss',
        'create the new data directory',
      ],
      [
        '/var/lib/rollcall --to /var/lib/rollcall --accept-data-loss',
        'recover in place, for example on a mount point',
      ],
    ]);
}
