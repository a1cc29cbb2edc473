/** `rollcall quota`: shows and sets the storage quota of the whole cluster. */
import type { Client } from '../../client/index.js';
import { describeStorageUsage, findStorageIssues } from '../../common/format/storage-quota.js';
import { describeSize } from '../../common/format/units.js';
import { getLimitWithReserve, type StorageStatus } from '../../common/model/storage-quota.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure } from '../errors.js';
import { isDataFormat, parseSizeOption } from '../option-parsers.js';
import { note, printFields, printObject } from '../output.js';

export function addStorageQuota(program: Command): void {
  const group = program.child('quota', "show or set the cluster's storage quota").examples([
    ['', 'the quota, and how much of it is used'],
    ['set 2G', 'replace the default'],
  ]);
  group
    .list('show the storage quota and its usage')
    .output()
    .quickAction(async (client, { output }: Flags) => {
      const storage = await readStorage(client);
      if (isDataFormat(output)) await printObject(storage, output);
      else printStorage(storage);
    })
    .examples([['-o json', 'sizes in bytes']]);
  group
    .child('set', "set the storage quota, which by default follows the voters' memory")
    .argument('<size>', 'the limit, such as 500M or 2G', parseSizeOption)
    .option('--force', 'set it even if it leaves no reserve for registrations')
    .quickAction(setQuota)
    .examples([['2G', 'rejected writes resume at once']]);
  group
    .child('remove', 'restore the default storage quota')
    .quickAction((client) => changeQuota(client, 0))
    .examples([['', "follow the voters' memory again"]]);
}

async function setQuota(client: Client, bytes: number, flags: { readonly force?: true }) {
  if (!flags.force) await checkStorageReserve(client, bytes);
  await changeQuota(client, bytes);
}

/** Throws if lowering the quota to `bytes` would not leave the reserve for registrations. */
export async function checkStorageReserve(client: Client, bytes: number): Promise<void> {
  const { usedBytes, limitBytes } = await readStorage(client);
  const bytesMin = Math.min(getLimitWithReserve(usedBytes), limitBytes || Infinity);
  if (bytes < bytesMin)
    throw new Failure(
      `${describeSize(usedBytes)} is in use, so a quota of ${describeSize(bytes)} could reject registrations`,
      `set at least ${describeSize(bytesMin)}, or add --force`,
    );
}

async function changeQuota(client: Client, bytes: number): Promise<void> {
  await client.admin.setStorageQuota(bytes);
  printStorage(await readStorage(client));
}

async function readStorage(client: Client): Promise<StorageStatus> {
  const { storage } = await client.status();
  if (storage !== undefined) return storage;
  throw new Failure(
    'the storage quota belongs to the whole cluster',
    'run this in the default namespace, or limit a namespace with `rollcall tree quota`',
  );
}

function printStorage(storage: StorageStatus): void {
  const { isConfigured, capacityBytes } = storage;
  printFields([
    ['used', describeStorageUsage(storage)],
    ['quota', isConfigured ? 'set by an operator' : 'the default'],
    [
      'capacity',
      capacityBytes ? `${describeSize(capacityBytes)} on the smallest voter` : 'unknown',
    ],
  ]);
  for (const { message, hint } of findStorageIssues(storage)) note(`${message}: ${hint}`);
}
