/**
 * Measures how many calls fail, with default settings, when one of five servers has a fault. All
 * kinds of callers run at the same time against the same servers. A central HAProxy is the control.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { end, freePorts, makeTempDir, removeTempDir, start } from '../processes.mjs';
import { sharedCases } from '../shared-cases.mjs';

const SERVER = fileURLToPath(new URL('../generators/incident-server.mjs', import.meta.url));
const CALLERS = fileURLToPath(new URL('../generators/incident-callers.mjs', import.meta.url));
const PYTHON_SERVER = fileURLToPath(new URL('../generators/incident-server.py', import.meta.url));
const PYTHON = fileURLToPath(new URL('../../../sdk/python/.venv/bin/python', import.meta.url));
const SERVICE = 'web';
const SERVER_COUNT = 5;
const DEADLINE_MS = 5_000;
const TOOLS = ['haproxy', 'nft', 'ip', 'nsenter', 'unshare'];
const DROP_ALL_PACKETS = `table inet incident {
  chain input { type filter hook input priority 0; policy drop; }
  chain output { type filter hook output priority 0; policy drop; }
}`;

const CALLER_KINDS = [
  { name: 'HAProxy', startProxy: startHaproxy },
  { name: 'agent', startProxy: startAgent },
  { name: '1 caller', count: 1 },
  { name: '40 callers', count: 40 },
];

const setHandler = (name) => (server) => server.setHandler(name);
const freeze = ({ pid }) => process.kill(pid, 'SIGSTOP');
const goals = { '40 callers': '≤ 12' };

/** No name is part of another, so that `--case` can select each. */
const FAULTS = [
  { name: 'no fault', inject: () => {} },
  { name: 'crash', inject: ({ pid }) => process.kill(pid, 'SIGKILL'), goals },
  { name: 'hung process', inject: freeze, goals },
  { name: 'handler fails', inject: setHandler('errors'), goals },
  { name: 'handler stuck', inject: setHandler('stuck'), goals },
  { name: 'power-off with deadline', inject: powerOff, goals },
  { name: 'power-off without deadline', inject: powerOff, hasDeadline: false },
  { name: 'hangs under an agent', inject: freeze, startFaulty: startUnderAgent, goals },
  { name: '500 under an agent', inject: setHandler('errors'), startFaulty: startUnderAgent },
  ...(existsSync(PYTHON)
    ? [
        { name: 'hangs in Python', inject: freeze, startFaulty: startInPython, goals },
        { name: '500 in Python', inject: setHandler('errors'), startFaulty: startInPython },
      ]
    : []),
];

export const incident = {
  name: 'incident',
  systems: ['rollcall'],
  listeners: [],
  memberCount: 1,
  isCold: true,
  describeMissing,
  cases: () => FAULTS.flatMap(createCases),
};

function describeMissing() {
  const missing = TOOLS.filter((tool) => spawnSync(tool, ['--help']).error !== undefined);
  if (missing.length > 0) return `not in PATH: ${missing.join(', ')}`;
  const canUnshare = spawnSync('unshare', ['--net', 'true']).status === 0;
  return canUnshare ? undefined : 'cannot create a network namespace; run as root';
}

function createCases({ name, goals = {}, hasDeadline = true, ...fault }) {
  const metrics = CALLER_KINDS.flatMap((kind, i) => {
    const label = `${name}, ${kind.name}`;
    const select =
      (toFigure) =>
      ({ results, ...usage }) => ({ ...usage, ...toFigure(results[i]) });
    const failedCalls = {
      label,
      unit: 'failed calls',
      goal: goals[kind.name],
      select: select(toFailedCalls),
    };
    const longestWait = {
      label: `${label}, longest wait`,
      unit: 's',
      goal: '≤ 20',
      select: select(toLongestWait),
    };
    return hasDeadline ? [failedCalls] : [failedCalls, longestWait];
  });
  const deadlineMs = hasDeadline ? DEADLINE_MS : undefined;
  return sharedCases((context) => measure(context, fault, deadlineMs), metrics);
}

function toFailedCalls({ failed, longestWaitMs }) {
  return { value: failed, details: { longestWaitMs } };
}

function toLongestWait({ longestWaitMs, pending }) {
  const notes = pending > 0 ? [`calls still waiting at the end of the run: ${pending}`] : [];
  return { value: longestWaitMs / 1000, notes };
}

async function measure({ system, settings, metered }, fault, deadlineMs) {
  const { inject, startFaulty = startWithSdk } = fault;
  const target = { sdk: system.sdk, endpoints: system.endpoints, service: SERVICE };
  const callers = startGenerator(CALLERS);
  const proxies = [];
  const dir = makeTempDir();
  const servers = [
    startFaulty({ system, dir, target, hasOwnNetwork: inject === powerOff }),
    ...Array.from({ length: SERVER_COUNT - 1 }, () => startWithSdk({ target })),
  ];
  try {
    const backends = await Promise.all(servers.map((server) => server.listen()));
    for (const { startProxy, count } of CALLER_KINDS) {
      if (startProxy === undefined) {
        await callers.request({
          step: 'addSdkCallers',
          ...target,
          count,
          serverCount: SERVER_COUNT,
        });
      } else {
        const [port] = await freePorts(1);
        proxies.push(startProxy({ system, dir, port, backends }));
        await callers.request({ step: 'addProxyCaller', ...target, port });
      }
    }
    await callers.request({ seconds: settings.beforeIncidentSeconds, deadlineMs });
    return await metered(async () => {
      await inject(servers[0]);
      return callers.request({ seconds: settings.incidentSeconds, deadlineMs });
    });
  } finally {
    await Promise.all([callers, ...servers].map((generator) => generator.end()));
    await Promise.all(proxies.map((proxy) => end(proxy)));
    removeTempDir(dir);
  }
}

/** Starts a server of Node.js. `listen` registers it, and resolves with its address and port. */
function startWithSdk({ target, hasOwnNetwork = false, isRegistered = true }) {
  const server = startGenerator(SERVER, { namespaces: hasOwnNetwork });
  return {
    ...server,
    listen: () => server.request({ step: 'register', ...target, hasOwnNetwork, isRegistered }),
    setHandler: (name) => server.request({ step: 'setHandler', name }),
  };
}

/** The server has no check of its own, so it gets the default probe. */
function startUnderAgent({ system, dir, target }) {
  const server = startWithSdk({ target, isRegistered: false });
  const services = join(dir, 'services');
  let agent;
  const listen = async () => {
    const backend = await server.listen();
    mkdirSync(services, { mode: 0o700 });
    const definition = JSON.stringify({ service: SERVICE, port: backend.port });
    writeFileSync(join(services, 'web.yaml'), definition, { mode: 0o600 });
    const flags = ['--services', services, '--name', 'faulty', '--address', backend.address];
    agent = startAgent({ system, dir: join(dir, 'faulty'), port: 'off', flags });
    return backend;
  };
  return { ...server, listen, end: () => Promise.all([server.end(), agent && end(agent)]) };
}

function startInPython({ target }) {
  const server = {
    pid: undefined,
    child: undefined,
    async listen() {
      const [port] = await freePorts(1);
      const args = [PYTHON_SERVER, target.endpoints.join(), SERVICE, `${port}`];
      server.child = start(PYTHON, args, { stdio: ['pipe', 'ignore', 'pipe'] });
      server.pid = server.child.pid;
      return { address: '127.0.0.1', port };
    },
    setHandler: (name) => server.child.stdin.write(`${name}\n`),
    end: () => server.child && end(server.child),
  };
  return server;
}

/** Stops a server and drops its packets. The rules are in its own network namespace, and end with it. */
function powerOff({ pid }) {
  process.kill(pid, 'SIGSTOP');
  execFileSync('nsenter', ['--target', `${pid}`, '--net', 'nft', DROP_ALL_PACKETS]);
}

function startAgent({ system, dir, port, flags = [] }) {
  const disabled = ['consul', 'dns', 'xds', 'http'].flatMap((api) => [`--${api}-port`, 'off']);
  const listeners = ['--proxy-port', `${port}`, ...disabled];
  return system.startCommand('agent', '--data-dir', join(dir, 'agent'), ...listeners, ...flags);
}

/** Starts HAProxy with active and passive health checks. It closes the connections to a failed server. */
function startHaproxy({ dir, port, backends }) {
  const file = join(dir, 'haproxy.cfg');
  const config = `global
  maxconn 2000
defaults
  mode http
  timeout connect 1s
  timeout client 60s
  timeout server 60s
  option redispatch 1
listen ${SERVICE}
  bind 127.0.0.1:${port}
  balance leastconn
  option httpchk GET /health
  default-server check observe layer7 on-error mark-down on-marked-down shutdown-sessions
${backends.map((backend, i) => `  server s${i} ${backend.address}:${backend.port}`).join('\n')}
`;
  writeFileSync(file, config);
  return start('haproxy', ['-db', '-f', file]);
}
