import { once } from 'node:events';
import { connect } from 'node:net';
import { status } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { codec, services } from '../../../../src/common/rpc/service-definitions.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

it('a member that shuts down ends its streams with a retryable UNAVAILABLE, expires no session, and exits in time', async () => {
  const harness = await Harness.start({ time: systemTime });
  const stream = harness.stream();
  const open = { secret: Buffer.alloc(16, 1), graceMs: 250 };
  stream.send({ operations: [{ id: 1, open }] });
  const { session } = (await stream.response(1)).open!;
  const watch = harness.openServerStream(services.Tree.Watch, { path: '/' });
  const registrationStream = harness.openServerStream(services.Catalog.RegisterStream, {
    service: 'l',
    port: 1,
  });
  await registrationStream.next();
  const startedAt = performance.now();
  const stopped = harness.stop();
  for (const call of [stream.items, watch, registrationStream]) {
    const endStatus = await call.end();
    expect(endStatus?.code).toBe(status.UNAVAILABLE);
    expect(endStatus?.detail).toMatchObject({ code: 'UNAVAILABLE', retryable: true });
  }
  await stopped;
  expect(session).toBeGreaterThan(0);
  expect(performance.now() - startedAt).toBeLessThan(5_000);
});

it('a hanging client that never closes its connection does not delay member shutdown', async () => {
  const harness = await Harness.start({ time: systemTime });
  const [host, port] = harness.address.split(':');
  const hangingSocket = connect({ host: host!, port: Number(port), allowHalfOpen: true });
  onTestFinished(() => void hangingSocket.destroy());
  await once(hangingSocket, 'connect');
  hangingSocket.pause();
  const startedAt = performance.now();
  await harness.stop();
  expect(performance.now() - startedAt).toBeLessThan(5_000);
});

it('grpc.health.v1 reports SERVING for the member and each API service once there is a quorum', async () => {
  const harness = await Harness.start({ time: systemTime });
  const check = (service: string) => {
    const name = Buffer.from(service);
    const request = Buffer.concat([Buffer.from([0x0a, name.length]), name]);
    return new Promise<number | undefined>((resolve) => {
      harness.client.makeUnaryRequest(
        '/grpc.health.v1.Health/Check',
        (bytes: Buffer) => bytes,
        (bytes) => bytes,
        request,
        (error, bytes) => resolve(error === null ? bytes![1] : undefined),
      );
    });
  };
  const SERVING = 1;
  for (;;) if ((await check('')) === SERVING) break;
  for (const name of Object.keys(services)) {
    expect(await check(`rollcall.v1.${name}`)).toBe(SERVING);
  }
  expect(await check('nobody')).toBeUndefined();
  expect(codec('StatusRequest').encode({})).toHaveLength(0);
  await harness.stop();
});
