/**
 * Tests cluster bootstrap over real sockets: which members create a cluster, which adopt an
 * existing one, and which must refuse to start.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { asMemberId } from '../../../../src/common/model/id-types.js';
import {
  computeClusterId,
  describeDifference,
  type InitialMember,
} from '../../../../src/server/transport/bootstrap.js';
import {
  createSocketTransport,
  type SocketTransport,
} from '../../../../src/server/transport/socket-transport.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { memberId } from '../../../support/contract/transport.js';
import { FaultProxy } from '../../../support/fault-injection/tcp-proxy.js';
import { silentLogger } from '../../../support/transport/support.js';

/** One-way network delay. A response takes three such delays. */
const ONE_WAY_MS = 450;

const openTransports: SocketTransport[] = [];
afterEach(async () => {
  await Promise.all(openTransports.splice(0).map((transport) => transport.close()));
});

async function open(name: string, id = memberId(name), listen = '127.0.0.1:0', overrides = {}) {
  const transport = await createSocketTransport({
    ...overrides,
    listen,
    self: { id, name },
    logger: silentLogger,
  });
  openTransports.push(transport);
  return transport;
}

async function openAll(names: string): Promise<[SocketTransport[], InitialMember[]]> {
  const transports = await Promise.all([...names].map((name) => open(name)));
  const initialMembers = transports.map((transport, i) => ({
    name: names[i]!,
    peerAddress: transport.address,
  }));
  return [transports, initialMembers];
}

describe('cluster bootstrap', () => {
  it('bootstrap gives all initial members the same cluster ID, regardless of the order of their member lists', async () => {
    const [transports, initialMembers] = await openAll('abc');
    const reversed = [...initialMembers].reverse();
    const bootstrapResults = await Promise.all(
      transports.map((transport, i) =>
        transport.bootstrap({ initialMembers: i === 1 ? reversed : initialMembers }),
      ),
    );
    const ids = new Set(bootstrapResults.map(({ clusterEpoch }) => clusterEpoch.clusterId));
    expect(ids.size).toBe(1);
    expect([...ids][0]).toMatch(/^[0-9a-f]{32}$/);
    for (const { initialMembers: agreedMembers } of bootstrapResults) {
      expect(agreedMembers).toHaveLength(3);
      expect(agreedMembers).toContainEqual({
        id: memberId('b'),
        name: 'b',
        peerAddress: initialMembers[1]!.peerAddress,
      });
    }
  });

  it('a single initial member bootstraps a cluster without contacting any peer', async () => {
    const [[single], initialMembers] = await openAll('a');
    const bootstrapResult = await single!.bootstrap({ initialMembers });
    expect(bootstrapResult.initialMembers.map(({ name }) => name)).toEqual(['a']);
  });

  it('bootstrap does not complete until the last initial member is up', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    const c = await open('c');
    const address = c.address;
    await c.close();
    const allMembers = [...initialMembers, { name: 'c', peerAddress: address }];
    let completedCount = 0;
    const pendingBootstraps = [a!, b!].map(async (transport) => {
      const result = await transport.bootstrap({ initialMembers: allMembers });
      completedCount++;
      return result;
    });
    const lateMember = await open('c', memberId('c'), address);
    expect(completedCount).toBe(0);
    const lastResult = await lateMember.bootstrap({ initialMembers: allMembers });
    for (const result of await Promise.all(pendingBootstraps))
      expect(result.clusterEpoch).toEqual(lastResult.clusterEpoch);
  });

  it('bootstrap completes on a network where every response takes longer than the initial request timeout', async () => {
    const [transports, members] = await openAll('abc');
    const withDelayProxy = async ({ name, peerAddress }: InitialMember): Promise<InitialMember> => {
      const proxy = await FaultProxy.start({ target: peerAddress });
      onTestFinished(() => proxy.close());
      proxy.delay(ONE_WAY_MS);
      return { name, peerAddress: proxy.address };
    };
    const initialMembers = await Promise.all(members.map(withDelayProxy));
    const bootstrap = (transport: SocketTransport) => transport.bootstrap({ initialMembers });
    const bootstrapResults = await Promise.all(transports.map(bootstrap));
    expect(new Set(bootstrapResults.map(({ clusterEpoch }) => clusterEpoch.clusterId)).size).toBe(
      1,
    );
  });

  it('a member finds the cluster through a --join address that is slower than the initial request timeout', async () => {
    const [[member], initialMembers] = await openAll('a');
    const cluster = await member!.bootstrap({ initialMembers });
    const proxy = await FaultProxy.start({ target: member!.address });
    onTestFinished(() => proxy.close());
    proxy.delay(ONE_WAY_MS);
    const joiner = await open('b');
    const options = { initialMembers: [], joinVia: [proxy.address] };
    expect(await joiner.bootstrap(options)).toEqual(cluster);
  });

  it('an initial member that lost only the cluster ID adopts it from the other members', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    const [first] = await Promise.all([
      a!.bootstrap({ initialMembers }),
      b!.bootstrap({ initialMembers }),
    ]);
    await b!.close();
    const restarted = await open('b', memberId('b'), initialMembers[1]!.peerAddress);
    const adopted = await restarted.bootstrap({ initialMembers });
    expect(adopted).toEqual(first);
  });

  it('bootstrap rejects a member with an empty disk when the cluster already exists', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    await Promise.all([a!.bootstrap({ initialMembers }), b!.bootstrap({ initialMembers })]);
    await b!.close();
    const emptied = await open('b', asMemberId('e'.repeat(16)), initialMembers[1]!.peerAddress);
    await expect(emptied.bootstrap({ initialMembers })).rejects.toMatchObject({
      code: 'WRONG_CLUSTER',
      message: mentioning('--join'),
    });
  });

  it('an initial member with an empty disk rejoins the existing cluster when --join is set', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    const joinVia = initialMembers.map(({ peerAddress }) => peerAddress);
    const options = { initialMembers, joinVia };
    const [first] = await Promise.all([a!.bootstrap(options), b!.bootstrap(options)]);
    await b!.close();
    const emptied = await open('b', asMemberId('e'.repeat(16)), initialMembers[1]!.peerAddress);
    expect(await emptied.bootstrap(options)).toEqual(first);
  });

  it('initial members that all lost their disks join the surviving member instead of bootstrapping a new cluster', async () => {
    const [[survivor], members] = await openAll('c');
    const { clusterEpoch } = await survivor!.bootstrap({ initialMembers: members });
    const [emptied, initialMembers] = await openAll('ab');
    const joinVia = [...initialMembers, ...members].map(({ peerAddress }) => peerAddress);
    const pendingBootstraps = emptied.map((transport) =>
      transport.bootstrap({ initialMembers, joinVia }),
    );
    for (const bootstrapResult of await Promise.all(pendingBootstraps))
      expect(bootstrapResult.clusterEpoch).toEqual(clusterEpoch);
  });

  it('bootstrap waits while a member listed in --join is down, because it may belong to an existing cluster', async () => {
    const [[survivor], members] = await openAll('c');
    const existingCluster = await survivor!.bootstrap({ initialMembers: members });
    const [{ peerAddress }] = members as [InitialMember];
    await survivor!.close();
    const [[emptied], initialMembers] = await openAll('a');
    const pendingBootstrap = emptied!.bootstrap({ initialMembers, joinVia: [peerAddress] });
    const earlyResult = await Promise.race([pendingBootstrap, delay(300, 'waits')]);
    const restarted = await open('c', memberId('c'), peerAddress);
    await restarted.bootstrap({ initialMembers: members, existingCluster });
    expect((await pendingBootstrap).clusterEpoch).toEqual(existingCluster.clusterEpoch);
    expect(earlyResult).toBe('waits');
  });

  it('bootstrap creates a cluster once the members listed in --join report that none exists', async () => {
    const [[a, joiner], [first, second]] = await openAll('ab');
    const pendingBootstrap = a!.bootstrap({
      initialMembers: [first!],
      joinVia: [second!.peerAddress],
    });
    const joined = joiner!.bootstrap({ initialMembers: [], joinVia: [first!.peerAddress] });
    expect(await joined).toEqual(await pendingBootstrap);
  });

  it('a new cluster starts at the highest version that all initial members support, and reports it to joining members', async () => {
    const [members, initialMembers] = await openAll('abc');
    const supportedVersions = [14, 13, 15];
    const bootstrapResults = await Promise.all(
      members.map((transport, i) =>
        transport.bootstrap({ initialMembers, maxSupportedVersion: supportedVersions[i]! }),
      ),
    );
    expect(bootstrapResults.map(({ version }) => version)).toEqual([13, 13, 13]);
    const [[joiner]] = await openAll('d');
    const joinVia = initialMembers.map(({ peerAddress }) => peerAddress);
    expect(await joiner!.bootstrap({ initialMembers: [], joinVia })).toMatchObject({
      version: 13,
    });
  });

  it('a member with a stored cluster identity skips bootstrap and shares that identity with the others', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    const existingCluster = {
      clusterEpoch: { clusterId: computeClusterId([]), generation: 3, nonce: 'ab' },
      initialMembers: [
        { id: memberId('a'), ...initialMembers[0]! },
        { id: memberId('b'), ...initialMembers[1]! },
      ],
      version: 13,
    };
    expect(await a!.bootstrap({ initialMembers, existingCluster })).toEqual(existingCluster);
    expect(await b!.bootstrap({ initialMembers })).toEqual(existingCluster);
  });

  it('bootstrap fails and names the difference when two lists of initial members disagree', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    const differentMembers = [...initialMembers, { name: 'c', peerAddress: '127.0.0.1:1' }];
    const results = await Promise.allSettled([
      a!.bootstrap({ initialMembers }),
      b!.bootstrap({ initialMembers: differentMembers }),
    ]);
    for (const result of results) {
      expect(result).toMatchObject({
        status: 'rejected',
        reason: { code: 'INVALID_ARGUMENT', message: expect.stringMatching(/ c\b/) },
      });
    }
  });

  it('bootstrap rejects a member list with a wrong name, the member’s own address under another name, or no entry for it', async () => {
    const [[a, b], initialMembers] = await openAll('ab');
    void b!.bootstrap({ initialMembers }).catch(() => {});
    const wrongNameMembers = [
      initialMembers[0]!,
      { name: 'x', peerAddress: initialMembers[1]!.peerAddress },
    ];
    const invalid = { code: 'INVALID_ARGUMENT' };
    await expect(a!.bootstrap({ initialMembers: wrongNameMembers })).rejects.toMatchObject(invalid);
    const c = await open('c');
    const ownAddressMembers = [
      { name: 'c', peerAddress: 'x.invalid:1' },
      { name: 'd', peerAddress: c.address },
    ];
    await expect(c.bootstrap({ initialMembers: ownAddressMembers })).rejects.toMatchObject(invalid);
    const d = await open('d');
    await expect(d.bootstrap({ initialMembers })).rejects.toMatchObject(invalid);
  });

  it('a member neither bootstraps nor joins a cluster that has a different name', async () => {
    const [[a], initialMembers] = await openAll('a');
    const stagingMember = await open('b', memberId('b'), '127.0.0.1:0', { cluster: 'staging' });
    const bothMembers = [...initialMembers, { name: 'b', peerAddress: stagingMember.address }];
    const clusterNameError = {
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(/--cluster/),
    };
    await Promise.all([
      expect(a!.bootstrap({ initialMembers: bothMembers })).rejects.toMatchObject(clusterNameError),
      expect(stagingMember.bootstrap({ initialMembers: bothMembers })).rejects.toMatchObject(
        clusterNameError,
      ),
    ]);
    const joiner = await open('n', memberId('n'), '127.0.0.1:0', { cluster: 'staging' });
    const joining = joiner.bootstrap({ initialMembers: [], joinVia: [a!.address] });
    await expect(joining).rejects.toMatchObject(clusterNameError);
  });

  it('a joining member learns the cluster identity from an existing member', async () => {
    const [[a], initialMembers] = await openAll('a');
    const bootstrapResult = await a!.bootstrap({ initialMembers });
    const joiner = await open('n');
    const joinVia = ['127.0.0.1:1', a!.address];
    expect(await joiner.bootstrap({ initialMembers: [], joinVia })).toEqual(bootstrapResult);
  });

  it('a joining member waits while two different clusters respond, and joins the one that remains', async () => {
    const [[old], [first]] = await openAll('a');
    await old!.bootstrap({ initialMembers: [first!] });
    const [[restored], [second]] = await openAll('b');
    const { clusterEpoch } = await restored!.bootstrap({ initialMembers: [second!] });
    const bothMembers = [first!, second!];
    for (const initialMembers of [
      [],
      [...bothMembers, { name: 'c', peerAddress: 'unused.invalid:1' }],
    ]) {
      const joiner = await open('c');
      const joinVia = bothMembers.map(({ peerAddress }) => peerAddress);
      const joining = joiner.bootstrap({ initialMembers, joinVia });
      expect(await Promise.race([joining, delay(300, 'waits')])).toBe('waits');
      if (initialMembers.length === 0) {
        await joiner.close();
        await expect(joining).rejects.toMatchObject({ code: 'ABORTED' });
        continue;
      }
      await old!.close();
      expect((await joining).clusterEpoch).toEqual(clusterEpoch);
    }
  });

  it('a joining member chooses the cluster restored by disaster recovery when a member of the old cluster also responds', async () => {
    const [members, initialMembers] = await openAll('ab');
    const clusterId = computeClusterId([]);
    const epochs = [1, 2].map((generation) => ({ clusterId, generation, nonce: '' }));
    for (const [i, history] of epochs.entries())
      await members[i]!.bootstrap({
        initialMembers,
        existingCluster: { clusterEpoch: history, initialMembers: [], version: 1 },
      });
    const joiner = await open('n');
    const joinVia = initialMembers.map(({ peerAddress }) => peerAddress);
    const { clusterEpoch } = await joiner.bootstrap({ initialMembers: [], joinVia });
    expect(clusterEpoch).toEqual(epochs[1]);
  });

  it('bootstrap fails with ABORTED when it is cancelled or the transport closes', async () => {
    const [[a, b]] = await openAll('ab');
    const unreachableMembers = (name: string) => [
      { name, peerAddress: '127.0.0.1:1' },
      { name: 'z', peerAddress: '127.0.0.1:1' },
    ];
    const controller = new AbortController();
    const first = a!.bootstrap({
      initialMembers: unreachableMembers('a'),
      signal: controller.signal,
    });
    const second = b!.bootstrap({ initialMembers: unreachableMembers('b') });
    controller.abort();
    await expect(first).rejects.toMatchObject({ code: 'ABORTED' });
    await Promise.all([expect(second).rejects.toMatchObject({ code: 'ABORTED' }), b!.close()]);
  });
});

describe('the peer listener', () => {
  it('opening a peer listener on a port in use fails with the address in the error', async () => {
    const first = await open('a');
    await expect(open('b', memberId('b'), first.address)).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      endpoint: first.address,
      message: expect.stringContaining(first.address),
    });
  });

  it('opening a peer listener on a malformed address fails with INVALID_ARGUMENT', async () => {
    await expect(open('a', memberId('a'), 'nowhere')).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  });
});

describe('initial member lists', () => {
  it('initial member lists are compared by name and address, ignoring order', () => {
    const a = { name: 'a', peerAddress: 'h:1' };
    const b = { name: 'b', peerAddress: 'h:2' };
    expect(describeDifference([a, b], [b, a])).toBeUndefined();
    expect(describeDifference([a], [{ ...a, peerAddress: 'h:9' }])).toBe(
      'a is at h:1 in the local list and at h:9 in the remote list',
    );
    expect(describeDifference([a], [b])).toBe(
      'a is only in the local list; b is only in the remote list',
    );
  });

  it('the cluster ID depends on the initial members’ IDs but not on their addresses', () => {
    const membersWithId = (id: string) => [{ id: asMemberId(id), name: 'a', peerAddress: 'h:1' }];
    expect(computeClusterId(membersWithId('1'))).not.toBe(computeClusterId(membersWithId('2')));
    expect(computeClusterId(membersWithId('1'))).toBe(
      computeClusterId([{ ...membersWithId('1')[0]!, peerAddress: 'moved:1' }]),
    );
  });
});
