/**
 * `rollcall drain --host` and `undrain --host`. Each is one write, and what they print about its
 * effect is read from the cluster afterwards.
 */

import type { Client, DrainPreview, Host, Instance } from '../client/index.js';
import { isCurrentPrimary } from '../common/catalog/roles.js';
import {
  DRAIN_LIMITS,
  describeDrainScope,
  describeHostFaults,
  describeSharedName,
} from '../common/format/hosts.js';
import { describeDuration, describeUntil } from '../common/format/units.js';
import { inlineCommand } from '../common/lib/shell-quote.js';
import { isRollcallError } from '../common/model/errors.js';
import { namesOtherHost, toHostKey } from '../common/model/hosts.js';
import { hasReason } from '../common/model/instance-status.js';
import { wallMs } from './command-deps.js';
import type { Flags } from './command-helpers.js';
import { Failure } from './errors.js';
import { warnAboutDubboProviders } from './hints/dubbo-providers.js';
import { hostNotFoundError } from './hints/not-found.js';
import {
  addSubscribers,
  checkForce,
  describeAuthor,
  explainCapacityRejection,
  getOverrideExpiry,
  printImpacts,
  waitUntilNotified,
} from './instance-actions.js';
import { describeInstanceName } from './option-parsers.js';
import { waitThroughOutages } from './outages.js';
import { note, printable, printText } from './output.js';

export type DrainFlags = Flags & { readonly for?: number | 'forever'; readonly force?: true };

export async function drainHost(client: Client, name: string, flags: DrainFlags): Promise<void> {
  const { reason, force, dryRun = false } = flags;
  const preview = await previewHostDrain(client, name, flags);
  waitThroughOutages(client);
  checkForce(preview.impacts, flags);
  const impacts = await addSubscribers(client, preview.impacts);
  const now = wallMs();
  const until = getOverrideExpiry(flags.for, now);
  const result = `drained ${describeUntil(until, now, preview.host)}`;
  const write = () =>
    client.admin.drainHost(preview.host, { reason, until, force }).catch(explainCapacityRejection);
  const outcome = dryRun ? `would be ${result}` : `${result}, revision ${await write()}`;
  const alias = toHostKey(name) === toHostKey(preview.host) ? '' : ` (${name})`;
  printText(`host ${preview.host}${alias} ${outcome}`);
  const host = await client.admin.host(preview.host);
  for (const instance of host?.instances ?? [])
    if (namesOtherHost(instance, host!))
      printText(
        `warning: the drain does not cover ${describeInstanceName(instance)}, which has this address but names the host ${instance.host}`,
      );
    else if (dryRun || isHostDrained(instance))
      printText(`${describeInstanceName(instance)} ${dryRun ? 'would be' : 'is'} drained with it`);
  await warnAboutDubboProviders(client, host?.instances ?? []);
  await printImpacts(client, impacts, dryRun);
  const warning = host && describeSharedName(host);
  if (warning !== undefined) note(printable(warning));
  const waitMs = Math.max(0, ...impacts.map(({ drainWaitMs }) => drainWaitMs));
  if (until !== 0 && until - now <= waitMs)
    note(
      `the drain ends after ${describeDuration(until - now)}, before all callers know of it, which takes ${describeDuration(waitMs)}: use a longer --for`,
    );
  if (!dryRun) await waitForCallers(client, preview.host, waitMs);
  printText('A drain does not move:');
  for (const limit of DRAIN_LIMITS) printText(`  ${limit}`);
  // In a dry run, a primary still has its role. Without a warning, a standby would succeed it.
  const keepsRole = ({ service }: { readonly service: string }) =>
    !dryRun || impacts.some((impact) => impact.service === service && impact.warning !== '');
  for (const primary of host?.instances.filter(isCurrentPrimary).filter(keepsRole) ?? [])
    printText(
      `  the role of the primary ${describeInstanceName(primary)}: see \`rollcall promote\``,
    );
}

async function previewHostDrain(
  client: Client,
  host: string,
  { force }: DrainFlags,
): Promise<DrainPreview> {
  try {
    return await client.admin.previewDrain({ host });
  } catch (error) {
    if (!isRollcallError(error, 'NO_NODE')) throw error;
    if (force) return { host, impacts: [] };
    throw await hostNotFoundError(client, host, 'to drain it before it has instances, add --force');
  }
}

const isHostDrained = (instance: Instance) => hasReason(instance, 'host_drained');

/** Waits until callers know of the drain. Throws if the host receives traffic again by then. */
async function waitForCallers(client: Client, name: string, waitMs: number): Promise<void> {
  await waitUntilNotified(waitMs);
  const host = await client.admin.host(name).catch((error: unknown) => {
    note(printable(`the drain of ${name} is recorded, but not confirmed; repeat this command`));
    throw error;
  });
  if (host?.drain === undefined)
    throw new Failure(`the drain of ${name} has already ended`, 'see `rollcall events audit`');
  const uncovered = host.instances.filter((it) => !it.overridden && !namesOtherHost(it, host));
  if (uncovered.length > 0) {
    const names = uncovered.map(describeInstanceName).join(', ');
    const hint = 'drain the host again, with a token that may operate all its services';
    throw new Failure(`the drain of ${name} does not cover ${names}`, hint);
  }
  printText(`${name} is drained: callers pick none of its instances`);
  const scope = describeDrainScope(host.drain);
  if (scope !== undefined) printText(scope);
}

export async function undrainHost(client: Client, name: string, flags: Flags): Promise<void> {
  const { reason, dryRun } = flags;
  const host = await client.admin.host(name);
  if (host === undefined) throw await hostNotFoundError(client, name);
  if (host.drain === undefined) {
    const [hint = 'see `rollcall hosts`'] = describeOtherDrains(host);
    throw new Failure(`host ${host.name} is not drained: nothing to undo`, hint);
  }
  const result = `undrained; it was drained by ${describeAuthor(host.drain)}`;
  const write = () => client.admin.undrainHost(host.name, { reason });
  printText(
    `host ${host.name} ${dryRun ? `would be ${result}` : `${result}, revision ${await write()}`}`,
  );
  const current = dryRun ? host : await client.admin.host(host.name);
  if (current === undefined) return;
  for (const line of describeOtherDrains(current)) printText(line);
  for (const line of describeHostFaults(current, wallMs())) printText(`warning: ${line}`);
}

/** Describes the instances of a host that have an override other than the host's own drain. */
function describeOtherDrains({ name, instances }: Host): string[] {
  return instances.flatMap(({ override, ...instance }) => {
    if (override === undefined || override.host === name) return [];
    const instanceName = describeInstanceName(instance);
    const target = override.host === undefined ? instanceName : ['--host', override.host];
    return `${instanceName} stays drained by ${describeAuthor(override)}; undo that with ${inlineCommand`rollcall undrain ${target}`}`;
  });
}
