/**
 * Tests the HTTP integrations against nginx with TLS and HTTP/2. It retires a connection after a
 * number of requests, and all of them on a reload.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { getSystemContext } from '../../../src/common/security/tls/client-trust.js';
import { serveHttp } from '../../support/agent/proxy.js';
import { until } from '../../support/fault-injection/drill.js';
import {
  compareWithPlainClient,
  DIFFERENTIAL_ROWS,
} from '../../support/integrations/http/differential.js';
import { exchangePlans } from '../../support/integrations/http/exchanges.js';
import { ca, cert, HTTP2_CLIENTS, key } from '../../support/integrations/http/http2.js';
import { HttpFixture } from '../../support/integrations/http/support.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';

vi.setConfig({ testTimeout: 180_000 });
beforeEach((context) =>
  skipIfMissing(context, hasCommand('nginx') ? undefined : 'not installed: nginx'),
);

function createConfig(dir: string, ports: number[], backendPort: number, requestsMax: number) {
  const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${dir}/${name};`,
  );
  return `daemon off;
    pid ${dir}/nginx.pid;
    error_log stderr notice;
    events { worker_connections 4096; }
    http {
      access_log off;
      ${tempPaths.join(' ')}
      server {
        ${ports.map((port) => `listen 127.0.0.1:${port} ssl http2;`).join(' ')}
        ssl_certificate ${dir}/tls.crt;
        ssl_certificate_key ${dir}/tls.key;
        keepalive_requests ${requestsMax};
        client_max_body_size 0;
        location / {
          proxy_pass http://127.0.0.1:${backendPort};
          proxy_http_version 1.1;
          proxy_buffering off;
          proxy_set_header Upgrade $http_upgrade;
          proxy_set_header Connection $http_connection;
        }
      }
    }`;
}

/** Starts nginx on two ports, in front of a backend. */
async function startNginx(backendPort: number, requestsMax: number) {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-nginx-'));
  // The workers run as an unprivileged user.
  chmodSync(dir, 0o755);
  const ports = await freePorts(2);
  writeFileSync(join(dir, 'tls.crt'), cert);
  writeFileSync(join(dir, 'tls.key'), key);
  writeFileSync(join(dir, 'nginx.conf'), createConfig(dir, ports, backendPort, requestsMax));
  const nginx = spawn('nginx', ['-e', 'stderr', '-p', dir, '-c', 'nginx.conf']);
  const exit = once(nginx, 'exit');
  onTestFinished(async () => {
    nginx.kill();
    await exit;
    rmSync(dir, { recursive: true, force: true });
  });
  let log = '';
  nginx.stderr.on('data', (chunk) => {
    log += chunk;
  });
  await until(() => log.includes('start worker process '), 'nginx has started');
  /** Resolves when the old worker has exited. */
  const reload = async (): Promise<void> => {
    log = '';
    nginx.kill('SIGHUP');
    await until(() => log.includes('exited with code 0'), 'the old worker has exited');
  };
  return { ports, reload };
}

/**
 * nginx forwards neither early hints nor the half-close that ends an upgraded connection. Over
 * HTTP/2, it holds back the headers of a response until its body begins or ends.
 */
const plans = exchangePlans.filter(
  ({ hasEarlyHints, ending, download }) =>
    !hasEarlyHints && ending !== 'upgrade' && (ending === 'complete' || download.length > 0),
);

test.each(DIFFERENTIAL_ROWS)(
  '%s behaves as the plain client if its first instance is %s',
  (name, first) => {
    // The proxy trusts only the CAs of the system.
    getSystemContext().context.addCACert(ca);
    const startFront = async (backendPort: number) => {
      const { ports, reload } = await startNginx(backendPort, 7);
      let count = 0;
      const afterPair = async () => void (++count % 20 === 0 && (await reload()));
      return { port: ports[0], ca, afterPair };
    };
    return compareWithPlainClient(name, first, { numRuns: 100, plans, startFront });
  },
);

test.each(Object.entries(HTTP2_CLIENTS))(
  'with %s, no concurrent POST fails or repeats through the request limit and reloads',
  async (_, createSend) => {
    const executed: string[] = [];
    const backendPort = await serveHttp(async (request, response) => {
      executed.push(await text(request));
      response.end(executed.at(-1));
    });
    const { ports, reload } = await startNginx(backendPort, 200);
    await using fixture = await HttpFixture.start();
    for (const port of ports) await fixture.register(`web-${port}`, { port, protocol: 'https' });
    const view = await fixture.client.discover('web').ready({ min: 2 });
    const results = new Set<string>();
    view.watchCalls(({ result }) => results.add(result));
    const send = createSend(view);
    const failures: string[] = [];
    let [count, isDone] = [0, false];
    const callers = Array.from({ length: 20 }, async () => {
      while (!isDone) {
        const body = `order ${count++}`;
        const response = await send('POST', '/', body).catch((error) => `${error.cause ?? error}`);
        if (response !== body) failures.push(response);
      }
    });
    try {
      for (const target of [600, 1_200, 1_800, 2_400]) {
        await until(() => count >= target, `${target} calls were made`);
        await reload();
      }
    } finally {
      isDone = true;
      await Promise.all(callers);
    }
    expect(failures).toEqual([]);
    expect([executed.length, new Set(executed).size]).toEqual([count, count]);
    // A cancelled attempt is one that nginx has refused.
    expect([...results].filter((it) => it !== 'cancelled')).toEqual(['ok']);
  },
);
