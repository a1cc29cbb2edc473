/** Tests an agent that gets no CPU time while its callers give up and reconnect. */
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connectRaw, send, serveHttp } from '../../support/agent/proxy.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

const toRequest = (path: string) => `GET ${path} HTTP/1.1\r\nHost: web.localhost\r\n\r\n`;

test('after a pause, the agent forwards only the requests whose callers still wait', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const paths: string[] = [];
  const port = await serveHttp(({ url }, response) => {
    paths.push(url!);
    response.end('done');
  });
  await cluster.connect().register('web', { address: '127.0.0.1', port });
  const agent = new AgentProcess(cluster.endpoints);
  await agent.start();
  const reused = connectRaw(agent.ports.proxy);
  reused.socket.write(toRequest('/before'));
  await reused.waitFor('done');

  agent.process.kill('SIGSTOP');
  onTestFinished(() => void agent.process.kill('SIGCONT'));
  const callers = [...Array.from({ length: 100 }, () => connectRaw(agent.ports.proxy)), reused];
  for (const { socket, closed } of callers) {
    socket.write(toRequest('/abandoned'), () => socket.destroy());
    await closed;
  }
  const waiting = send(agent.ports.proxy, { path: '/after' });
  agent.process.kill('SIGCONT');

  expect((await waiting).body).toBe('done');
  expect(paths).toEqual(['/before', '/after']);
  const metrics = await send(agent.ports.http, { path: '/metrics' });
  expect(metrics.body).toContain(`errors_total{reason="abandoned"} ${callers.length}\n`);
});
