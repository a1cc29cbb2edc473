/**
 * `rollcall backup save|inspect|verify|restore` and `rollcall recover`: back up the cluster state
 * to a file, and restore a cluster from a backup or from surviving data directories.
 */

import { byline } from '../../client/admin/actor.js';
import { askedEndpoints, type Command, type Flags } from '../context.js';
import type { RecoverFlags, RestoreFlags } from '../member/recover.js';

const FILE = 'the backup; - for standard input';

export function addBackup(program: Command): void {
  const group = program
    .child('backup', 'save the whole cluster to a file, look into one, or restore it')
    .examples([
      ['save roll.backup', 'from a running cluster'],
      ['restore roll.backup --to /var/lib/rollcall2', 'a new cluster of one member'],
    ]);
  const command: Command = group
    .child('save', 'save all data of the cluster to a file')
    .argument('<file>', 'file to write, which appears when it is complete; - for standard output')
    .action(async (file: string) =>
      (await import('../backup/save.js')).saveBackup(file, askedEndpoints(command)),
    )
    .examples([
      ['roll.backup', 'every change that was acknowledged until now'],
      ['- | zstd > roll.backup.zst', 'compressed'],
    ]);
  group
    .child('inspect', 'show the cluster, the time and the size of a backup')
    .argument('<file>', FILE)
    .output()
    .action(async (file: string, { output }: Flags) =>
      (await import('../backup/inspect.js')).inspectBackup(file, output),
    )
    .examples([
      ['roll.backup', 'all of it is read and checked'],
      ['roll.backup -o json', 'for scripts'],
    ]);
  group
    .child('verify', 'check every byte of a backup; exit code 1 says that it is damaged, and where')
    .argument('<file>', FILE)
    .action(async (file: string) => (await import('../backup/inspect.js')).verifyBackup(file))
    .examples([
      ['roll.backup', 'before it is needed'],
      ['zstd -dc roll.backup.zst | rollcall backup verify -', 'one that was compressed'],
    ]);
  group
    .child('restore', 'make a cluster of one member out of a backup')
    .argument('<file>', FILE)
    .requiredOption('--to <dir>', 'the new data folder')
    .option('--name <name>', 'the member that starts on it (default: the one that gave the backup)')
    .option(
      '--replace <cluster>',
      'replace the saved cluster of this name: its clients go on here, its old members stop for good',
    )
    .option('--keep-old-data', 'keep the old data of that folder, in a folder before-… in it')
    .action(async (file: string, flags: Omit<RestoreFlags, 'actor'>) =>
      (await import('../member/recover.js')).runRestore(file, { ...flags, ...byline({}) }),
    )
    .examples([
      ['roll.backup --to /var/lib/rollcall2', 'another cluster'],
      [
        'roll.backup --to /var/lib/rollcall2 --replace rollcall',
        'in the place of the one called rollcall',
      ],
    ]);
}

export function addRecover(program: Command): void {
  program
    .child(
      'recover',
      'continue a cluster that lost most of its disks, from the data folders that are left',
    )
    .argument('<folders...>', 'all data folders that survive; their members must not run')
    .requiredOption(
      '--to <dir>',
      'the new data folder; if it is one of the folders above, the old data moves to a folder in it',
    )
    .option('--accept-data-loss', 'do it; without this it only says what it would do')
    .option('--cluster <name>', 'what the cluster is called (default: rollcall)')
    .option(
      '--join-secret-file <file>',
      'join secret of the members: to ask whether they still run',
    )
    .option('--tls-cert <file>', 'certificate of a member, for the same question')
    .option('--tls-key <file>', 'the key of that certificate')
    .option('--tls-ca <file>', 'the CAs of the members')
    .action(async (folders: readonly string[], flags: Omit<RecoverFlags, 'actor'>) =>
      (await import('../member/recover.js')).runRecover(folders, { ...flags, ...byline({}) }),
    )
    .examples([
      [
        '/mnt/r1 /mnt/r3 --to /var/lib/rollcall2',
        'only says which folder is the newest, and what may be missing',
      ],
      ['/mnt/r1 /mnt/r3 --to /var/lib/rollcall2 --accept-data-loss', 'makes the new folder'],
      [
        '/var/lib/rollcall --to /var/lib/rollcall --accept-data-loss',
        'in place, where a disk is mounted',
      ],
    ]);
}
