/** Tests that shell completion offers the right candidates at each position of a command line. */
import { expect, it } from 'vitest';
import { resolveCompletion } from '../../../../src/cli/commands/completion.js';
import { createProgram } from '../../../../src/cli/program.js';

const program = await createProgram([]);

/** Returns the completion for pressing Tab at the end of `line`. */
function completeLine(line: string) {
  const { endpoints, prefix, word, candidates, ...rest } = resolveCompletion(
    program,
    line.split(' '),
  );
  return { ...rest, values: candidates.map(({ value }) => value), before: prefix, word, endpoints };
}

it('shell completion offers command names with their descriptions, and omits hidden commands', () => {
  const { candidates } = resolveCompletion(program, ['']);
  const names = candidates.map(({ value }) => value);
  expect(names).toEqual(expect.arrayContaining(['dev', 'register', 'watch', 'completion']));
  expect(names).not.toContain('__complete');
  expect(candidates.every(({ description }) => description !== '')).toBe(true);
});

it('completes the subcommands of a command', () => {
  expect(completeLine('tree ').values).toEqual(expect.arrayContaining(['list', 'get', 'remove']));
});

it('completes command options and global options by their long names', () => {
  const { values } = completeLine('wait web --');
  expect(values).toEqual(expect.arrayContaining(['--min', '--until', '--timeout', '--endpoints']));
  expect(completeLine('serve -').values).not.toContain('--exit-with-parent');
});

it.each([
  ['instances ', { live: 'services' }],
  ['watch w', { live: 'services', word: 'w' }],
  ['why ', { live: 'instances' }],
  ['why web/', { live: 'instances', word: 'web/' }],
  ['drain web/a ', { live: 'instances' }],
  ['sessions show ', { live: 'sessions' }],
  ['tree list /serv', { live: 'paths', word: '/serv' }],
  ['wait web --id ', { live: 'ids', service: 'web' }],
  ['sessions --service ', { live: 'services' }],
  ['sessions list --service ', { live: 'services' }],
  ['--endpoints ', { live: 'members' }],
  ['instances --endpoints h:1 ', { live: 'services', endpoints: 'h:1' }],
  ['--endpoints=h:1 instances ', { live: 'services', endpoints: 'h:1' }],
])('completing %j fetches candidates from the cluster: %j', (line, completion) => {
  expect(completeLine(line)).toMatchObject(completion);
});

it.each([
  ['instances -o ', ['table', 'wide', 'name', 'json', 'yaml']],
  ['completion ', ['bash', 'zsh', 'fish']],
  ['wait web --until ', ['up', 'gone']],
  [
    'services set web --policy ',
    ['p2c', 'p2c-ewma', 'round-robin', 'weighted-round-robin', 'random', 'ring-hash'],
  ],
])('completing %j offers %j', (line, values) => {
  expect(completeLine(line).values).toEqual(values);
});

it('completes the value in --option=value and keeps the "--option=" prefix', () => {
  const completion = completeLine('instances --output=js');
  expect(completion).toMatchObject({ before: '--output=', word: 'js' });
  expect(completion.values).toContain('json');
});

it('completion does not count the value of an option as a positional argument', () => {
  expect(completeLine('wait --min 3 ')).toMatchObject({ live: 'services' });
  expect(completeLine('wait --min 3 web ')).toMatchObject({ values: [] });
  expect(completeLine('wait --min 3 web ').live).toBeUndefined();
});

it('completion does not expect a value after a boolean flag', () => {
  expect(completeLine('watch --each ')).toMatchObject({ live: 'services' });
  expect(completeLine('watch web --exec --')).toMatchObject({ word: '--' });
});

it.each(['dev --data-dir ', 'register web -- ', 'register web -- node --', 'watch web --exec '])(
  'leaves the completion of %j to the shell',
  (line) => {
    expect(completeLine(line)).toMatchObject({ useShellDefault: true, values: [] });
  },
);
