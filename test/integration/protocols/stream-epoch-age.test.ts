/** Tests that the snapshot of every kind of stream reports the age of a restored cluster. */
import { Client, credentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import type { SubscribeResponse } from '../../../src/common/gen/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { MessageQueue } from '../../support/protocols/grpc/harness.js';
import { EventStream } from '../../support/protocols/http/harness.js';
import { startAgent } from '../../support/regions/lookups.js';
import { TestRegion } from '../../support/regions/region.js';

const AGE_MS = 20_000;

async function readSseAgeMs(address: string, path: string): Promise<number> {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const url = `http://${address}/api/v1${path}?watch=true`;
  const stream = new EventStream(await fetch(url, { signal: abort.signal }), abort);
  return (await stream.next('snapshot'))!.data.epochAgeMs;
}

async function readSubscribeAgeMs(address: string): Promise<number> {
  const client = new Client(address, credentials.createInsecure());
  const { path, requestSerialize, responseDeserialize } = services.Catalog.Subscribe;
  const request = { service: 'web' };
  const call = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request);
  const { snapshot } = await new MessageQueue<SubscribeResponse>(call as never).next();
  call.cancel();
  client.close();
  return snapshot!.epochAgeMs;
}

test('Subscribe and the event streams of members and agents report the time since a restore', async () => {
  const region = await TestRegion.start('east');
  await region.saveBackup();
  await region.restore();
  await region.add('web', 'a');
  await region.time.advance(AGE_MS);
  const servers = [region.listeners.http, (await startAgent(region)).addresses.http!];
  const agesMs = await Promise.all([
    readSubscribeAgeMs(region.listeners.grpc),
    ...servers.flatMap((at) => [readSseAgeMs(at, '/services/web'), readSseAgeMs(at, '/nodes/a')]),
  ]);
  expect(agesMs).toEqual(
    agesMs.map(() => expect.toSatisfy((ms) => ms >= AGE_MS && ms < 3 * AGE_MS)),
  );
});
