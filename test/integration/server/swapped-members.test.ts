/**
 * Tests that members find each other after taking over each other's addresses, as can happen when
 * machines get new addresses after a power outage. Real members are stopped and restarted with
 * their ports reassigned.
 */
import { onTestFinished, test } from 'vitest';
import { startMember } from '../../../src/server/main.js';
import { freePorts } from '../../support/ports.js';
import { getCore, startCluster, until, write } from '../../support/server/real-members.js';

const PATIENCE = 60_000;

test(
  'the cluster recovers when all members move to new addresses at once and each config lists them',
  async () => {
    const { configs, running } = await startCluster({
      onEnd: (end) => onTestFinished(async () => void (await end())),
    });
    await Promise.all([...running.values()].map((member) => member.close()));
    running.clear();
    const places = (await freePorts(configs.length)).map((port) => `127.0.0.1:${port}`);
    const initialMembers = configs.map(({ name }, i) => ({ name, peerAddress: places[i]! }));
    const started = await Promise.all(
      configs.map(async (config, i) => {
        const member = await startMember({ ...config, initialMembers, peerListen: places[i]! });
        running.set(config.name, member);
        return member;
      }),
    );
    await write(started[0]!, '/after');
    await until(() =>
      started.every((member) =>
        getCore(member).raft.committedConfiguration.voters.every(({ peerAddress }) =>
          places.includes(peerAddress),
        ),
      ),
    );
  },
  PATIENCE,
);

/**
 * `to` gives, for r1, r2 and r3, the index of the member whose address it takes. Undefined means
 * that the member stays down.
 */
test.each([
  { what: 'two members swap addresses', to: [1, 0, 2] },
  { what: 'two members swap addresses while the third is down', to: [1, 0, undefined] },
  { what: 'all three members rotate addresses', to: [1, 2, 0] },
])(
  'when $what, the members find each other and the cluster records their new addresses',
  async ({ to }) => {
    const { configs, running } = await startCluster({
      onEnd: (end) => onTestFinished(async () => void (await end())),
    });
    const places = configs.map(({ peerListen }) => peerListen);
    await Promise.all([...running.values()].map((member) => member.close()));
    running.clear();
    const started = await Promise.all(
      to.flatMap((place, i) => {
        if (place === undefined) return [];
        const config = configs[i]!;
        const peerListen = places[place]!;
        const initialMembers = config.initialMembers.map((member) =>
          member.name === config.name ? { ...member, peerAddress: peerListen } : member,
        );
        const starting = startMember({ ...config, peerListen, initialMembers });
        return [starting.then((member) => running.set(config.name, member).get(config.name)!)];
      }),
    );
    const live = to.filter((place) => place !== undefined).length;
    await until(() =>
      started.every(
        ({ service }) => service.members().filter(({ reachable }) => reachable).length === live,
      ),
    );
    await write(started[0]!, '/after');
    // The new addresses are stored in the cluster configuration, so that members that start later
    // can find them.
    const wanted = new Map(to.map((place, i) => [`r${i + 1}`, places[place ?? i]!]));
    await until(() =>
      started.every((member) =>
        getCore(member).raft.committedConfiguration.voters.every(
          ({ name, peerAddress }) => peerAddress === wanted.get(name),
        ),
      ),
    );
    await until(() => started.every(({ service }) => service.status().hasQuorum));
  },
  60_000,
);
