import { expect, onTestFinished, test } from 'vitest';
import { HttpHarness } from '../../../support/protocols/http/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

test('a REST registration expires after its TTL unless it is renewed', async () => {
  const time = new FastForwardClock();
  const http = await HttpHarness.start({ time });
  onTestFinished(() => http.stop());
  const register = (id: string) => http.put(`/services/web/instances/${id}?ttl=40s`, { port: 1 });
  const listInstanceIds = async () => {
    const { body } = await http.request('/services/web');
    return body.instances.map(({ id }: { id: string }) => id).sort();
  };
  await register('abandoned');
  await register('renewed');

  await time.advance(25_000);
  expect(await listInstanceIds()).toEqual(['abandoned', 'renewed']);
  expect(await register('renewed')).toMatchObject({ status: 200 });

  await time.advance(17_000);
  expect(await listInstanceIds()).toEqual(['renewed']);

  await time.advance(25_000);
  // Without a healthy instance, both are the last resort.
  expect((await http.request('/services/web')).body.instances).toMatchObject([
    { suspect: true },
    { suspect: true },
  ]);
});
