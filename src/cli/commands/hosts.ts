/** `rollcall hosts`: lists the hosts that run an agent, with their instances. */

import { describeAge } from '../../format/units.js';
import { getHostState } from '../../model/hosts.js';
import { getDisplayState, type Instance, isHealthy } from '../../model/instance.js';
import { type AgentHost, listHosts } from '../agent-hosts.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { toSessionJson } from '../json-output.js';
import { describeInstanceName } from '../option-parsers.js';
import { type Column, printRows } from '../output.js';

export function addHosts(program: Command): void {
  program
    .child('hosts', 'list the hosts that run an agent, with their instances')
    .output('wide', 'name')
    .quickAction(async (client, { output }: Flags) => {
      await printRows(await listHosts(client), output, {
        row: toHostJson,
        columns: hostColumns(wallMs()),
        name: ({ host }) => host,
      });
    })
    .examples([
      ['', 'all agents, with the state of their instances'],
      ['-o json | jq -r \'.[] | select(.state != "UP") | .host\'', 'hosts that need attention'],
    ]);
}

function hostColumns(now: number): readonly Column<AgentHost>[] {
  return [
    { title: 'HOST', value: ({ host }) => host },
    { title: 'STATE', value: getHostState },
    {
      title: 'UP',
      value: ({ instances }) => `${instances.filter(isHealthy).length}/${instances.length}`,
      align: 'right',
    },
    {
      title: 'AGE',
      value: ({ sessions }) => describeAge(sessions[0]!.openedAt, now),
      align: 'right',
    },
    {
      title: 'INSTANCES',
      value: ({ instances }) => instances.map(describeInstance).join(', '),
      isText: true,
    },
  ];
}

function describeInstance(instance: Instance): string {
  const name = describeInstanceName(instance);
  return isHealthy(instance) ? name : `${name} (${getDisplayState(instance)})`;
}

function toHostJson(row: AgentHost): object {
  return {
    host: row.host,
    state: getHostState(row),
    sessions: row.sessions.map(toSessionJson),
    instances: row.instances.map((instance) => {
      const { service, id, url } = instance;
      return { service, id, url, state: getDisplayState(instance) };
    }),
  };
}
