/** Tests that the CLI does not load slow modules, such as gRPC, at startup. */
import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

it('building the CLI’s commands does not load gRPC, which would slow down --help and --version', () => {
  const program = new URL('../../../../dist/cli/program.js', import.meta.url);
  const script = `
    import { createRequire } from 'node:module';
    const { createProgram } = await import('${program}');
    console.log((await createProgram()).commands.length);
    console.log(Object.keys(createRequire('${program}').cache).join('\\n'));
  `;
  const [commands, ...loaded] = execFileSync(
    process.execPath,
    ['--input-type=module', '--eval', script],
    { encoding: 'utf8' },
  ).split('\n');
  expect(Number(commands)).toBeGreaterThan(20);
  expect(loaded.join('\n')).toContain('/commander/');
  expect(loaded.filter((path) => /\/(@grpc|protobufjs)\//.test(path))).toEqual([]);
});
