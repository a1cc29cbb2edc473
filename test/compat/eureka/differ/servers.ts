/** Starts the two servers to compare: Spring's Eureka server, and a single Rollcall member. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { freePorts } from '../../../support/network/ports.js';
import { Program, removeDir } from '../../../support/system/languages.js';
import { FAST_STARTUP_FLAGS } from '../../../support/zookeeper/java.js';
import { fetchJars, findMissingMavenTools } from '../../../support/zookeeper/maven.js';

const SOURCE_DIR = fileURLToPath(
  new URL('../../../support/programs/eureka/server', import.meta.url),
);
export const STARTUP_TIMEOUT_MS = 300_000;

export interface ServerPorts {
  readonly eureka: number;
  readonly rollcall: number;
}

type RegisterCleanup = (cleanup: () => Promise<void>) => void;

/** Returns the servers' ports, or the reason why Eureka is unavailable on this machine. */
export async function startServers(onEnd: RegisterCleanup): Promise<ServerPorts | string> {
  const eureka = findMissingMavenTools() ?? (await startEureka(onEnd));
  if (typeof eureka === 'string') return eureka;
  const cluster = await ProcessCluster.start({ members: 1, eureka: true, onEnd });
  await cluster.untilLeader();
  return { eureka, rollcall: cluster.members[0]!.eurekaPort! };
}

async function startEureka(onEnd: RegisterCleanup): Promise<number | string> {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-eureka-'));
  onEnd(async () => removeDir(dir));
  const jars = await fetchJars(join(SOURCE_DIR, 'pom.xml'), dir);
  if (jars.missing !== undefined) return jars.missing;
  const [port] = (await freePorts(1)) as [number];
  const settings = [
    '--server.address=127.0.0.1',
    `--server.port=${port}`,
    '--logging.level.root=OFF',
    // A standalone server. It does not replicate to a URL with its own host name.
    '--eureka.client.register-with-eureka=false',
    '--eureka.client.fetch-registry=false',
    '--eureka.instance.hostname=localhost',
    `--eureka.client.service-url.defaultZone=http://localhost:${port}/eureka`,
    // Without its response caches, a read reflects every earlier write.
    '--eureka.server.use-read-only-response-cache=false',
    '--eureka.server.response-cache-auto-expiration-in-seconds=0',
  ];
  const java = ['java', ...FAST_STARTUP_FLAGS, `-Djava.io.tmpdir=${dir}`, '-cp', jars.classPath];
  // `setpriv` kills the server when this process exits for any reason.
  const command = ['setpriv', '--pdeathsig', 'KILL', ...java, join(SOURCE_DIR, 'Server.java')];
  const server = new Program([...command, ...settings], dir);
  onEnd(() => server.kill());
  await server.until(/^started$/, 0, STARTUP_TIMEOUT_MS);
  return port;
}
