/** `rollcall hosts`: lists hosts with their agents and instances, and removes those that are gone. */
import type { Client, Host, HostDrain } from '../../client/index.js';
import {
  describeAgentProblems,
  describeAgents,
  describeDrainScope,
  describeHostFaults,
  describeSharedName,
  listHostAddresses,
} from '../../common/format/hosts.js';
import { count, describeUntil } from '../../common/format/units.js';
import { worstStatus } from '../../common/model/health-check.js';
import { getHostState, listAgentProblems } from '../../common/model/hosts.js';
import { getDisplayState, type Instance, isHealthy } from '../../common/model/instance.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure } from '../errors.js';
import { hostNotFoundError } from '../hints/not-found.js';
import { describeAuthor, REASON_HELP } from '../instance-actions.js';
import { toIsoTime } from '../json-output.js';
import { describeInstanceName } from '../option-parsers.js';
import { type Column, note, printable, printRows, printText } from '../output.js';

export function addHosts(program: Command): void {
  const group = program.child('hosts', 'list hosts with their agents and instances').examples([
    ['', 'all hosts, with the state of their instances'],
    ['-o json | jq -r \'.[] | select(.state != "UP") | .host\'', 'hosts that need attention'],
    ['remove node7', 'forget a host that will not return'],
  ]);
  group
    .list('list hosts with their agents and instances')
    .output('wide', 'name')
    .inspectAction(listHosts)
    .examples([['', 'a host whose agent is down stays listed for a day']]);
  group
    .child('remove', 'remove a host whose agent is down, and lift its drain')
    .argument('<name>', 'name of the host')
    .option('--reason <text>', REASON_HELP)
    .dryRun()
    .quickAction(removeHost)
    .examples([['node7 --reason "scrapped"', 'its instances, if any, stay registered']]);
}

async function listHosts(client: Client, { output }: Flags): Promise<void> {
  const hosts = await client.admin.hosts();
  const now = wallMs();
  await printRows(hosts, output, {
    row: toHostJson,
    columns: hostColumns(now),
    name: ({ name }) => name,
  });
  if (output !== 'table' && output !== 'wide') return;
  for (const line of hosts.flatMap((host) => explainHost(host, now))) note(printable(line));
}

function explainHost(host: Host, now: number): string[] {
  const { name, drain } = host;
  const drainLine =
    drain &&
    `${name} is drained ${describeUntil(drain.until, now, name)}, by ${describeAuthor(drain)}. ${describeDrainScope(drain) ?? ''}`;
  const faults = getHostState(host) === 'DRAINING' || drain ? describeHostFaults(host, now) : [];
  return [
    drainLine?.trimEnd(),
    ...faults,
    ...describeAgentProblems(host),
    describeSharedName(host),
  ].filter((line) => line !== undefined);
}

async function removeHost(client: Client, name: string, { reason, dryRun }: Flags): Promise<void> {
  const host = await client.admin.host(name);
  if (host === undefined) throw await hostNotFoundError(client, name);
  if (host.agents.some(({ isUp }) => isUp))
    throw new Failure(`${host.name} has a running agent`, 'run `rollcall agent leave` there first');
  if (host.agents.length === 0 && host.drain === undefined) {
    const message = `${host.name} has neither an agent nor a drain: nothing to remove`;
    throw new Failure(message, 'it is listed until its instances are deregistered');
  }
  const result = host.drain === undefined ? 'removed' : 'removed, and its drain lifted';
  if (dryRun) printText(`${host.name} would be ${result}`);
  else
    printText(
      `${host.name} ${result}, revision ${await client.admin.removeHost(host.name, { reason })}`,
    );
  if (host.instances.length > 0)
    printText(`this does not deregister its ${count(host.instances.length, 'instance')}`);
}

function hostColumns(now: number): readonly Column<Host>[] {
  return [
    { title: 'HOST', value: ({ name }) => name },
    { title: 'STATE', value: getHostState },
    { title: 'AGENT', value: (host) => describeAgentColumn(host, now) },
    { title: 'ADDRESS', value: (host) => listHostAddresses(host).join(', ') },
    {
      title: 'UP',
      value: ({ instances }) => `${instances.filter(isHealthy).length}/${instances.length}`,
      align: 'right',
    },
    {
      title: 'INSTANCES',
      value: ({ instances }) => instances.map(describeInstance).join(', '),
      isText: true,
    },
  ];
}

function describeAgentColumn(host: Host, now: number): string {
  const problems = listAgentProblems(host).filter((reason) => reason !== 'down');
  return [describeAgents(host, now), ...problems].join(', ');
}

function describeInstance(instance: Instance): string {
  const name = describeInstanceName(instance);
  if (isHealthy(instance)) return name;
  const state = getDisplayState(instance);
  const hidesFailure = state === 'DRAINING' && worstStatus(instance.checks ?? []) === 'critical';
  return `${name} (${state}${hidesFailure ? ', critical' : ''})`;
}

function toDrainJson({ actor, reason, until, revision, services }: HostDrain): object {
  return { actor, reason, untilTime: until === 0 ? null : toIsoTime(until), revision, services };
}

function toHostJson(host: Host): object {
  const { name, agents, drain, instances } = host;
  return {
    host: name,
    state: getHostState(host),
    agents: agents.map(({ address, isUp, since, problems, refusals }) => {
      return { address, up: isUp, sinceTime: toIsoTime(since), problems, refusals };
    }),
    drain: drain === undefined ? null : toDrainJson(drain),
    instances: instances.map((instance) => {
      const { service, id, url, checks = [] } = instance;
      return {
        service,
        id,
        url,
        state: getDisplayState(instance),
        checkStatus: worstStatus(checks),
      };
    }),
  };
}
