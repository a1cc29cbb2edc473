/**
 * Tests that the cluster finds a member that restarts at a new address, even when a quorum depends
 * on that member's vote. Of three real members, one is down and another restarts on a different
 * port.
 */
import { expect, onTestFinished, test } from 'vitest';
import { startMember } from '../../../src/server/main.js';
import { freePorts } from '../../support/ports.js';
import { getCore, startCluster, until, write } from '../../support/server/real-members.js';

test('two of three members form a quorum after one changes its address, and the third learns the address later', async () => {
  const { configs, running } = await startCluster({
    onEnd: (end) => onTestFinished(async () => void (await end())),
  });
  const [first, second, third] = configs;
  for (const { name } of [second!, third!]) {
    await running.get(name)!.close();
    running.delete(name);
  }
  const [port] = await freePorts(1);
  const peerListen = `127.0.0.1:${port}`;
  const initialMembers = second!.initialMembers.map((member) =>
    member.name === second!.name ? { ...member, peerAddress: peerListen } : member,
  );
  const moved = await startMember({ ...second!, peerListen, initialMembers });
  running.set(second!.name, moved);
  await until(() => moved.service.status().hasQuorum);
  await write(moved, '/moved');
  const addressAt = (name: string) =>
    getCore(running.get(name)!).raft.committedConfiguration.voters.find(
      (voter) => voter.name === second!.name,
    )?.peerAddress;
  await until(() => addressAt(first!.name) === peerListen);

  const back = await startMember(third!);
  running.set(third!.name, back);
  await until(() => addressAt(third!.name) === peerListen);
  await write(back, '/found');
  const { entries } = getCore(back).tree.audit({ before: getCore(back).tree.revision, limit: 9 });
  expect(entries.map(({ action, subject }) => [action, subject])).toEqual([
    ['memberMove', second!.name],
  ]);
});
