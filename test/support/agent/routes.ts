/** Puts Caddy and a real agent in front of the same servers, and compares what curl sees. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { findConnectError } from '../../../src/common/health/probes/probe.js';
import { startTestCluster } from '../clusters/in-process.js';
import { until } from '../fault-injection/drill.js';
import { freePorts } from '../network/ports.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';
import { Program } from '../system/languages.js';
import { AgentProcess } from './process.js';

const START_TIMEOUT_MS = 240_000;
/** Headers of one connection or one moment, and Server, to which Caddy adds itself. */
const IGNORED_HEADERS = /^(connection|keep-alive|transfer-encoding|date|server|via):/;

/** Runs a server on a free port until the test finishes, and returns the port. */
export async function startServer(
  getCommand: (port: number, dir: string) => string[],
  env = process.env,
): Promise<number> {
  const [port = 0] = await freePorts(1);
  const dir = temporaryDirectory();
  const program = new Program(getCommand(port, dir), dir, {
    ...env,
    XDG_CONFIG_HOME: dir,
    XDG_DATA_HOME: dir,
  });
  onTestFinished(() => program.kill());
  const isListening = async () => {
    if (program.child.exitCode !== null) throw new Error(program.lines.join('\n') + program.stderr);
    return (await findConnectError({ host: '127.0.0.1', port }, 1_000)) === undefined;
  };
  await until(isListening, `a server on port ${port}`, START_TIMEOUT_MS);
  return port;
}

/** Registers the servers as `web` through a service file, and waits until their check passes. */
export async function startAgentFor(
  ports: readonly number[],
  check: string,
  fields: Record<string, string> = {},
) {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  await client.admin.setService('web', { policy: 'round-robin', fields });
  const agent = new AgentProcess(cluster.endpoints);
  const [httpPort = 0, tcpPort = 0] = await freePorts(2);
  const checks = [{ url: check, interval: '1s', rise: 1, fall: 10 }];
  agent.writeFile('web.yaml', [
    ...ports.map((port) => ({ service: 'web', port, checks })),
    { service: 'web', listen: httpPort, protocol: 'http' },
    { service: 'web', listen: tcpPort },
  ]);
  await agent.start();
  await client.discover('web').ready({ min: ports.length, timeoutMs: START_TIMEOUT_MS });
  return { ...agent.ports, cli: agent.cli, httpPort, tcpPort };
}

export function startCaddy(upstreamPort: number): Promise<number> {
  return startServer((port, dir) => {
    const site = `:${port} {\nbind 127.0.0.1\nreverse_proxy 127.0.0.1:${upstreamPort}\n}`;
    writeFileSync(join(dir, 'Caddyfile'), `{\nadmin off\n}\n${site}\n`);
    return ['caddy', 'run'];
  });
}

/** Returns a function that sends the same request on every route to a server. */
export async function startRoutes(port: number, check: string) {
  const [agent, caddyPort] = await Promise.all([startAgentFor([port], check), startCaddy(port)]);
  const dir = temporaryDirectory();
  writeFileSync(join(dir, 'large'), Buffer.alloc(8_000_000, 'abc'));
  const connectTo = (target: number) => ['--connect-to', `::127.0.0.1:${target}`];
  const proxy = ['--proxy', `127.0.0.1:${agent.proxy}`];
  const compare = async (args: readonly string[]) => {
    const send = (route: readonly string[]) => runCurl(dir, [...route, ...args]);
    return {
      direct: await send(connectTo(port)),
      caddy: await send(connectTo(caddyPort)),
      agent: {
        'by Host': await send(connectTo(agent.proxy)),
        'as http_proxy': await send(proxy),
        'on a fixed port': await send(connectTo(agent.httpPort)),
      },
    };
  };
  return { agent, compare };
}

/** Describes the statuses, the headers and trailers in a canonical form, the body and the exit code. */
async function runCurl(cwd: string, args: readonly string[]): Promise<string> {
  for (const name of ['head', 'body']) writeFileSync(join(cwd, name), '');
  const options = [
    '-qsg',
    '--path-as-is',
    '-m',
    '30',
    '--expect100-timeout',
    '30',
    '-D',
    'head',
    '-o',
    'body',
  ];
  const exitCode = await promisify(execFile)('curl', [...options, ...args], {
    cwd,
    env: { PATH: process.env.PATH },
  }).then(
    () => 0,
    ({ code }) => code,
  );
  const head = readFileSync(join(cwd, 'head'), 'latin1');
  const statuses = [...head.matchAll(/^HTTP\S+ (\d+)/gm)].map(([, status]) => status);
  const headers = [...head.matchAll(/^([\w-]+): *(.*)/gm)]
    .map(([, name, value]) => `${name!.toLowerCase()}: ${shorten(value!)}`)
    .filter((line) => !IGNORED_HEADERS.test(line));
  const body = args.includes('--head') ? '' : readFileSync(join(cwd, 'body'), 'latin1');
  return [statuses.join(' '), ...headers.sort(), shorten(body), `exit ${exitCode}`].join('\n');
}

export function shorten(text: string): string {
  return text.length < 500
    ? text
    : `${text.length} ${createHash('sha1').update(text).digest('hex')}`;
}
