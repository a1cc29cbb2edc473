/** The operations on hosts and their agents. */
import type { System } from '../system/system.js';
import { getPeriod, type Host, type Server, TRAITS } from '../truth/servers.js';
import { type Definitions, formatSeconds } from './definition.js';
import { addServer, exitProcess, startProcess } from './servers.js';

export const HOST_OPERATIONS: Definitions<
  'reboot' | 'stop-agent' | 'clone' | 'launch' | 'terminate'
> = {
  launch: {
    describe: ({ host, agentName, replaces }) =>
      `launch ${host} ${agentName ? `with the agent ${agentName}` : 'without an agent'}${replaces ? `, at the address of ${replaces}` : ''}`,
    run(system, { host: name, agentName, replaces = '' }) {
      const { truth } = system;
      const predecessor = truth.hosts.get(replaces);
      if (truth.hosts.has(name) || predecessor?.isUp || predecessor?.successor) return;
      const host = truth.addHost({
        name,
        address: predecessor?.address ?? `${truth.network}.2.${truth.hosts.size}`,
        agentName,
        isClone: false,
        launchedAtMs: truth.nowMs(),
        predecessor,
      });
      if (predecessor !== undefined) predecessor.successor = host;
      system.startAgent(host);
    },
  },
  terminate: {
    describe: ({ host }) => `terminate ${host}`,
    run(system, { host: name }) {
      const host = system.truth.hosts.get(name);
      if (host?.isUp) powerOff(system, host);
    },
  },
  reboot: {
    describe: ({ host, forMs }) => `${host} loses power, and boots after ${formatSeconds(forMs)}`,
    async run(system, { host: name, forMs }) {
      const host = system.truth.hosts.get(name)!;
      if (!host.isUp) return;
      powerOff(system, host);
      await system.sleep(forMs);
      host.isUp = true;
      system.getDisk(host).bootCount++;
      system.startAgent(host);
      for (const server of listServers(system, host)) startProcess(system, server);
      system.truth.changeHost(host);
    },
  },
  'stop-agent': {
    describe: ({ host, signal, forMs }) =>
      `kill -${signal} the agent of ${host}, and start it after ${formatSeconds(forMs)}`,
    async run(system, { host: name, signal, forMs }) {
      const host = system.truth.hosts.get(name)!;
      if (!host.isAgentRunning) return;
      const program = system.agents.get(host)!.program;
      system.stopAgent(host, signal === 'TERM' ? 'close' : 'exit');
      await system.sleep(forMs);
      program.exit('exit');
      system.startAgent(host);
    },
  },
  clone: {
    describe: ({ host, as, keepsName, forMs }) =>
      `a copy of ${host} runs as ${as} for ${formatSeconds(forMs)}, ${keepsName ? 'with the same' : 'with a new'} host name`,
    async run(system, { host: name, as, keepsName, forMs }) {
      const { truth } = system;
      const original = truth.hosts.get(name)!;
      if (truth.hosts.has(as) || original.agentName === undefined) return;
      const address = `${truth.network}.1.${truth.hosts.size}`;
      const clone = truth.addHost({
        name: as,
        address,
        agentName: keepsName ? name : as,
        isClone: true,
      });
      const { stateFiles, lastRunMs } = system.getDisk(original);
      system.disks.set(clone, {
        bootCount: 0,
        serviceFiles: new Map(),
        stateFiles: new Map(stateFiles),
        lastRunMs,
      });
      const isCopied = (server: Server) =>
        server.isEnabled && TRAITS[server.kind].reporter === 'agent';
      for (const { service, id, port, kind, version, weight, role, defect } of listServers(
        system,
        original,
      ).filter(isCopied)) {
        const server = `${service.name}/${keepsName ? id : `${id}-${as}`}`;
        addServer(system, {
          server,
          host: as,
          port,
          kind,
          version,
          weight,
          ...(role && { role }),
          ...(defect && { defect }),
        });
      }
      system.startAgent(clone);
      if (keepsName) forgetHistory(system, original);
      await system.sleep(forMs);
      powerOff(system, clone);
      if (keepsName) for (const host of [original, clone]) forgetHistory(system, host);
    },
  },
};

function listServers({ truth }: System, host: Host): Server[] {
  return truth.servers.filter((server) => server.host === host);
}

function powerOff(system: System, host: Host): void {
  host.isUp = false;
  system.stopAgent(host, 'vanish');
  for (const server of listServers(system, host)) exitProcess(system, server, 'vanish');
}

/** It is not known which of two hosts with one name has held their registrations. */
function forgetHistory(system: System, host: Host): void {
  const { truth } = system;
  for (const server of listServers(system, host)) {
    server.history = [{ ...getPeriod(server), sinceMs: truth.nowMs() }];
    if (server.role !== undefined) truth.getPrimary(server.service).beginChange();
  }
  truth.changeHost(host);
}
