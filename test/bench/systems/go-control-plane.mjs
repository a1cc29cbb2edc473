/** Runs go-control-plane's snapshot server, the reference implementation of an xDS server. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { end, removeTempDir, start } from '../processes.mjs';

const MODULE_DIR = fileURLToPath(new URL('../../support/programs/xds/go', import.meta.url));
const MODULE = 'github.com/envoyproxy/go-control-plane';

const runGo = (...args) => execFileSync('go', args, { cwd: MODULE_DIR, encoding: 'utf8' });

export function goControlPlaneVersion() {
  try {
    return runGo('list', '-m', '-f', '{{.Version}}', MODULE).trim().slice(1);
  } catch {
    throw new Error('go-control-plane cannot be built: install Go 1.26 or later');
  }
}

export async function startGoControlPlane({ dir }) {
  const program = join(dir, 'snapshot-server');
  runGo('build', '-o', program, './snapshot-server');
  const child = start(program, [], { stdio: 'pipe', detached: true });
  const [xdsAddress] = await Promise.race([
    once(createInterface(child.stdout), 'line'),
    child.ended.then(() => []),
  ]);
  if (xdsAddress === undefined) throw new Error(`the snapshot server exited: ${child.errorText}`);
  const member = { name: 'server', xdsAddress, pid: child.pid };
  return {
    name: 'go-control-plane',
    members: [member],
    leader: async () => member,
    openRegistry: async (service) => openRegistry(child, service),
    stop: async () => {
      await end(child);
      removeTempDir(dir);
    },
  };
}

function openRegistry(child, service) {
  const ids = new Set();
  const publish = () => child.stdin.write(`${[service, ...ids].join(' ')}\n`);
  return {
    register: async ({ id }) => {
      ids.add(id);
      publish();
    },
    deregister: async ({ id }) => {
      ids.delete(id);
      publish();
    },
    close: async () => {},
  };
}
