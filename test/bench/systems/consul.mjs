/** Runs one Consul server on loopback, for comparison with Rollcall's Consul API. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { end, freePorts, removeTempDir, start, until } from '../processes.mjs';
import { startOrCleanUp } from './lifetime.mjs';

const CONNECTIONS_MAX = 20_000;

/** Returns the version printed as "Consul v1.7.3". Throws if Consul is not installed. */
export function consulVersion() {
  try {
    return /\d+\.\d+\.\d+/.exec(execFileSync('consul', ['version'], { encoding: 'utf8' }))[0];
  } catch {
    throw new Error('consul cannot be run (conda-forge: consul=1.7.3)');
  }
}

/** Starts the server process, and returns it with its HTTP port. */
async function spawnConsul(dir) {
  const [port, server, serf] = await freePorts(3);
  const config = {
    server: true,
    bootstrap_expect: 1,
    data_dir: join(dir, 'data'),
    bind_addr: '127.0.0.1',
    disable_update_check: true,
    ports: { http: port, server, serf_lan: serf, serf_wan: -1, dns: -1, grpc: -1 },
    performance: { raft_multiplier: 1 },
    limits: { http_max_conns_per_client: CONNECTIONS_MAX },
  };
  const file = join(dir, 'consul.json');
  writeFileSync(file, JSON.stringify(config));
  return { child: start('consul', ['agent', `-config-file=${file}`]), port };
}

export async function startConsul({ dir }) {
  const { child, port } = await spawnConsul(dir);
  const member = { name: 'c1', pid: child.pid, consulAddress: `127.0.0.1:${port}` };
  const hasLeader = async () => {
    const response = await fetch(`http://${member.consulAddress}/v1/status/leader`);
    return (await response.text()).includes(':');
  };
  return startOrCleanUp({
    name: 'consul',
    members: [member],
    startAll: () => until(() => hasLeader().catch(() => false), 'Consul has a leader'),
    leader: async () => member,
    stop: async () => {
      await end(child);
      removeTempDir(dir);
    },
  });
}
