/**
 * Tests that a plain gRPC client in Python, with no Rollcall code, can register with one call, read
 * and subscribe. When it dies, its closed connection gets it deregistered within its grace period.
 */
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { formatSeconds, recordMeasurement } from '../../support/drill.js';
import { findPython, type JsonLine, Python } from '../../support/python.js';

/**
 * Session timeout of the Python client. It would stay registered this long if only missed
 * heartbeats revealed its death.
 */
const SILENCE_MS = 60_000;

function prepare(context: TestContext): Python {
  const found = findPython();
  if (found === undefined) {
    context.skip('no Python with grpcio and grpcio-tools: apt install python3-grpc-tools');
    throw new Error('unreachable');
  }
  const python = new Python(found);
  onTestFinished(() => python.close());
  return python;
}

test('a Python gRPC client registers, reads and subscribes, and is deregistered after its grace period when killed', async (context) => {
  const python = prepare(context);
  const cluster = await TestCluster.start();
  const [first, second, third] = cluster.endpoints as [string, string, string];

  const watcher = python.start(second, 'subscribe', 'web');
  await watcher.waitForLine((line) => 'snapshot' in line);
  const holder = python.start(first, 'hold', 'web', '8080');
  const held = await holder.waitForLine(({ status }) => status === 'REGISTERED');
  expect(held).toEqual({
    status: 'REGISTERED',
    id: '127.0.0.1-8080',
    url: 'http://127.0.0.1:8080',
  });
  const id = held.id as string;
  const isOf = (change: string) => (line: JsonLine) => line.change === change && line.id === id;
  await watcher.waitForLine(isOf('JOIN'));

  const read = await python.start(third, 'read', 'web').waitForLine(({ ids }) => ids !== undefined);
  expect(read.ids).toEqual([id]);
  const tree = await python.start(third, 'tree', '/p').waitForLine((line) => 'data' in line);
  expect(tree).toMatchObject({ data: 'from python', again: 'ALREADY_EXISTS' });
  expect(tree.paths).toContain('/p');

  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const [seen] = (await client.instances('web')).instances;
  expect(seen).toMatchObject({ id, state: 'UP', tags: { language: 'python' } });

  const killedMs = performance.now();
  holder.child.kill('SIGKILL');
  const left = await watcher.waitForLine(isOf('LEAVE'));
  const tookMs = performance.now() - killedMs;
  expect(left.reason).toBe('disconnected');
  expect(tookMs).toBeLessThan(SILENCE_MS / 2);
  expect((await client.instances('web')).instances).toEqual([]);
  recordMeasurement(
    'kill -9 of a Python client with a stream registration, grace 2 s: deregistered after',
    formatSeconds(tookMs),
  );
});
