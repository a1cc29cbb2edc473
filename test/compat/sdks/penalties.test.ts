/**
 * The conformance of every SDK in shared penalties. It is not among the quick scenarios, because it
 * must finish before a frozen server becomes a suspect.
 */
import { expect } from 'vitest';
import { eventually, type Fields, SdkProgram } from '../../support/sdks/program.js';
import { listen, useSharedCluster } from '../../support/sdks/shared-cluster.js';

const scenario = useSharedCluster();

scenario('after one overdue call, other callers avoid a server until it runs again', async (it) => {
  const { program, client, service, context, endpoints } = it;
  // The test serves all calls, so that one to the frozen program's instance can be counted.
  const hung = Promise.withResolvers<() => void>();
  let isHanging = false;
  const serve = (id: string) =>
    listen(context, (_, response) => {
      if (id !== 'own' || !isHanging) return void response.end(id);
      isHanging = false;
      hung.resolve(() => response.end(id));
    });
  for (const id of ['a', 'b']) {
    const target = { address: '127.0.0.1', port: await serve(id) };
    await client.register(service, target, { id, static: true, signals: false });
  }
  const server = await SdkProgram.start(context, program.language, { endpoints });
  await server.call('register', { service, instanceId: 'own', port: await serve('own') });
  const [witness, other] = [
    await program.open('discover', { service }),
    await program.open('discover', { service }),
  ];
  const watch = await program.open('watchInstances', { service });
  await watch.until('snapshot');
  const countCalls = async (view: typeof other) =>
    (await view.call('call', { count: 60 })).responses.filter(({ body }: Fields) => body === 'own')
      .length;
  const readPenalty = async () => (await client.admin.explain(service, { id: 'own' }))[0]!.penalty;
  await countCalls(witness);

  server.signal('SIGSTOP');
  isHanging = true;
  const overdue = countCalls(witness);
  const respond = await hung.promise;
  await eventually(async () => expect(await readPenalty()).toBe('unresponsive'));
  // It would get 20 calls without the penalty.
  expect(await countCalls(other)).toBeLessThan(6);

  server.signal('SIGCONT');
  respond();
  await overdue;
  await eventually(async () => expect(await readPenalty()).toBeUndefined());
  await eventually(async () => expect(await countCalls(other)).toBeGreaterThan(10));
  expect(watch.filter('join', 'change', 'leave')).toEqual([]);
  await server.end();
});
