/**
 * Tests that a caller that runs out of file descriptors reports its own limit and does not treat
 * servers as unhealthy.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { mentioning } from '../../support/errors.js';
import { type NamedServer, startServer } from '../../support/integrations/grpc/support.js';
import { HttpFixture } from '../../support/integrations/http/support.js';

/** File descriptor limit of the test programs: more than a client needs, but quickly exhausted. */
const DESCRIPTORS = 80;

let world: HttpFixture;
const grpcServers: NamedServer[] = [];

beforeAll(async () => {
  world = await HttpFixture.start();
  for (const name of ['a', 'b', 'c', 'd', 'e']) await world.serve(name);
  const server = await startServer('names', { health: 'SERVING' });
  grpcServers.push(server);
  await world.client.register('names', { address: '127.0.0.1', port: server.port });
});

afterAll(async () => {
  await world[Symbol.asyncDispose]();
  for (const server of grpcServers) server.crash();
});

/** Runs a program under the file descriptor limit and returns its parsed JSON output. */
async function run(program: string, ...args: readonly string[]): Promise<unknown> {
  const path = fileURLToPath(new URL(`../../support/programs/${program}.mjs`, import.meta.url));
  const limited = `ulimit -n ${DESCRIPTORS} && exec "$0" "$@"`;
  const all = ['-c', limited, process.execPath, path, ...args];
  const { stdout } = await promisify(execFile)('sh', all);
  return JSON.parse(stdout);
}

test.each(['run', 'reported', 'dispatcher', 'agent', 'grpc'])(
  'a caller that runs out of file descriptors reports that and ejects no server: %s',
  async (way) => {
    const told = await run('without-descriptors', world.cluster.endpoints.join(), way);
    const { without, after, turned } = told as Record<'without' | 'after', string[]> & {
      readonly turned: number;
    };
    const silent = without.filter((said) => !said.includes('ulimit -n'));
    const unanswered = after.filter((said) => !/^([a-e]|names)$/.test(said));
    expect({ silent, unanswered, turned }).toEqual({ silent: [], unanswered: [], turned: 0 });
  },
);

test.each(['http', 'tcp', 'grpc'])(
  "a health check that runs out of file descriptors leaves the server's state unchanged: %s",
  async (type) => {
    const port = type === 'grpc' ? grpcServers[0]!.port : world.discovery.instances[0]!.port;
    const place = { host: '127.0.0.1', port, service: '' };
    const target = { type, ...(type === 'http' ? { url: `http://127.0.0.1:${port}/` } : place) };
    const { states, said } = (await run(
      'checks-without-descriptors',
      JSON.stringify(target),
    )) as Record<'states' | 'said', string[]>;
    expect(states).toEqual(['UP']);
    expect(said).toEqual([expect.stringMatching(/^UP: /), mentioning('ulimit -n')]);
  },
);
