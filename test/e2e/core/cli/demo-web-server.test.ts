/**
 * Tests that a demo server shuts down gracefully whenever it is stopped, even while it is
 * registering.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { InstanceEvent } from '../../../../src/client/index.js';
import { connect } from '../../../support/client/connect.js';
import { MAIN } from '../../../support/clusters/processes.js';
import { FaultProxy } from '../../../support/fault-injection/tcp-proxy.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

const PROGRAM = join(dirname(MAIN), 'web-server.js');

test('a demo server stopped before its registration is confirmed still drains and deregisters', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const proxy = await FaultProxy.start({ target: harness.address });
  onTestFinished(() => proxy.close());
  proxy.delay(200);
  const client = connect(harness.address, { learnMembers: false });
  onTestFinished(() => client.close());

  const server = spawn(process.execPath, [PROGRAM, proxy.address, 'blue'], { stdio: 'inherit' });
  onTestFinished(() => void server.kill('SIGKILL'));
  const steps: string[] = [];
  for await (const event of client.watchInstances('web')) {
    steps.push(...toSteps(event));
    if (event.type === 'join') server.kill('SIGTERM');
    if (event.type === 'leave') break;
  }
  expect(steps).toEqual(['join', 'DRAINING', 'closed']);
  if (server.exitCode === null) await once(server, 'exit');
  expect(server.exitCode).toBe(0);
});

function toSteps(event: InstanceEvent): string[] {
  if (event.type === 'change') return [event.instance.state];
  if (event.type === 'leave') return [event.reason];
  return event.type === 'join' ? ['join'] : [];
}
