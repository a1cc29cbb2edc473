/**
 * A no-op grpc-js server, as a baseline: the throughput limit for unary calls served by grpc-js.
 */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { removeTempDir } from '../processes.mjs';
import { VALUE } from '../settings.mjs';

const SERVER = fileURLToPath(new URL('../generators/floor-server.mjs', import.meta.url));

export async function startFloor({ dir, profile }) {
  const server = startGenerator(SERVER, { profile });
  const { port } = await server.request({});
  const member = { name: 'server', address: `127.0.0.1:${port}`, pid: server.pid };
  return {
    name: 'grpc-js',
    members: [member],
    unary: { floor: { path: '/bench.Floor/Nothing', message: VALUE } },
    leader: async () => member,
    stop: async () => {
      await server.end();
      removeTempDir(dir);
    },
  };
}
