/** What clients of this door leave unread counts among what all clients of the member leave. */
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { openZooKeeperDoor } from '../../../../src/protocols/zookeeper/server.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { memberWith } from '../../../support/protocols/member.js';
import { create, get, Talk } from '../../../support/protocols/zookeeper/talk.js';

const MEGABYTE = 1_000_000;

test('answers that a client leaves unread are counted until it takes them, or has gone', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const { service } = harness.member;
  const door = await openZooKeeperDoor({ ...memberWith({}), service });
  onTestFinished(() => door.close(0));
  const { unread } = service.connections;
  const [host, port] = door.address.split(':');
  for (const goesOn of [true, false]) {
    const socket = connect(Number(port), host);
    const talk = new Talk(socket);
    await talk.greet({});
    await talk.do(...create('/large', 'x'.repeat(MEGABYTE)));
    socket.pause();
    for (let i = 0; i < 20; i++) talk.ask(get('/large'));
    await expect.poll(() => unread.used, { timeout: 10_000 }).toBeGreaterThan(MEGABYTE / 2);
    if (goesOn) socket.resume();
    else socket.destroy();
    await expect.poll(() => unread.used, { timeout: 10_000 }).toBe(0);
    socket.destroy();
  }
});
