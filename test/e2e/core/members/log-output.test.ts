/** Tests the log output of members and agents. */

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { INVISIBLE_CHARACTER, UNSAFE_TEXTS } from '../../../support/cli/control-characters.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';

const LOGGER_PATH = join(import.meta.dirname, '../../../../dist/cli/member/logger.js');
const STREAMS_PATH = join(LOGGER_PATH, '../../standard-streams.js');
const IMPORT = `import { createLogger } from ${JSON.stringify(LOGGER_PATH)};`;

it('the JSON log escapes control characters and preserves their values', () => {
  const program = `${IMPORT}
    createLogger({ name: 'r1', logLevel: 'info' }).info({ actor: ${JSON.stringify(UNSAFE_TEXTS)} }, 'a');`;
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program]);
  expect(String(stderr)).not.toMatch(INVISIBLE_CHARACTER);
  expect(JSON.parse(String(stderr)).actor).toEqual(UNSAFE_TEXTS);
});

it('a log file that cannot grow loses its lines, and continues when there is space again', () => {
  const file = join(temporaryDirectory(), 'log');
  const program = `${IMPORT}
    import { truncateSync } from 'node:fs';
    const logger = createLogger({ name: 'r1', logLevel: 'info' });
    for (let i = 0; i < 1_000; i++) logger.info({}, 'early');
    truncateSync(process.argv[1]);
    logger.info({}, 'late');`;
  const script = 'ulimit -f 2; exec "$0" --input-type=module --eval "$1" "$2" 2>>"$2"';
  expect(spawnSync('sh', ['-c', script, process.execPath, program, file]).status).toBe(0);
  expect(JSON.parse(readFileSync(file, 'utf8')).msg).toBe('late');
});

describe.each([
  ['a socket', 'exec "$0" --input-type=module --eval "$1"'],
  ['a pipe', 'exec "$0" --input-type=module --eval "$1" 2> >(exec cat >&2)'],
])('while nothing reads %s', (_, script) => {
  /** Logs `count` lines of 1 kB, and resolves when it has. The process exits when its stdin ends. */
  async function startLogging(count: number) {
    const program = `${IMPORT}
      import { replaceStandardStreams } from ${JSON.stringify(STREAMS_PATH)};
      replaceStandardStreams();
      const logger = createLogger({ name: 'r1', logLevel: 'info' });
      for (let i = 0; i < ${count}; i++) logger.info({ i }, 'x'.repeat(1_000));
      process.stderr.write('{"msg":"last"}\\n');
      console.log('logged');
      process.stdin.resume().on('end', () => process.exit(7));`;
    const child = spawn('bash', ['-c', script, process.execPath, program]);
    onTestFinished(() => {
      child.kill('SIGKILL');
      child.stderr.destroy();
    });
    await once(child.stdout, 'data');
    return child;
  }

  it('the log drops whole lines beyond its queue, and later reports their number', async () => {
    const child = await startLogging(6_000);
    const lines = [];
    for await (const line of createInterface(child.stderr)) {
      lines.push(JSON.parse(line));
      if (lines.at(-1).event !== undefined) break;
    }
    expect(lines.pop()).toMatchObject({ event: 'log.dropped', lines: 6_001 - lines.length });
    expect(lines.map(({ i }) => i)).toEqual([...lines.keys()]);
  });

  it('the queued lines are written at exit, if the reader returns', async () => {
    const child = await startLogging(1_000);
    child.stdin.end();
    const lines = (await text(child.stderr)).trim().split('\n');
    expect([lines.length, lines.at(-1)]).toEqual([1_001, '{"msg":"last"}']);
  });

  it('the process can exit', async () => {
    const child = await startLogging(2_000);
    child.stdin.end();
    expect(await once(child, 'exit')).toEqual([7, null]);
  });
});
