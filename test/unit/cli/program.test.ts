import type { Command, CommanderError } from 'commander';
import { expect, it } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';

function silenceOutput(program: Command): Command {
  const output = { writeOut: () => {}, writeErr: () => {} };
  for (const command of [program, ...listSubcommands(program)]) command.configureOutput(output);
  return program;
}

function listSubcommands(command: Command): Command[] {
  return command.commands.flatMap((child) => [child, ...listSubcommands(child)]);
}

/**
 * Returns true if the help lists the command. Hidden commands exist for the shell completion
 * scripts.
 */
function isVisible(command: Command): boolean {
  const { parent } = command;
  return parent === null || parent.createHelp().visibleCommands(parent).includes(command);
}

/** Returns the full name of a command, such as "tree list". */
function getFullName(command: Command): string {
  const { parent } = command;
  return parent?.parent ? `${getFullName(parent)} ${command.name()}` : command.name();
}

async function getErrorCode(...args: string[]): Promise<string> {
  const failure = await silenceOutput(await createProgram(args))
    .parseAsync(args, { from: 'user' })
    .then(
      () => undefined,
      (error: CommanderError) => error,
    );
  return failure?.code ?? failure?.name ?? 'none';
}

it.each(
  listSubcommands(await createProgram())
    .filter(isVisible)
    .map(getFullName),
)('the help of `rollcall %s` has a description and examples', async (name) => {
  const program = silenceOutput(await createProgram());
  const command = listSubcommands(program).find((candidate) => getFullName(candidate) === name)!;
  let help = '';
  command.configureOutput({ writeOut: (text) => (help += text) });
  command.outputHelp();
  expect(command.description()).not.toBe('');
  expect(help).toContain(`$ rollcall ${name}`);
});

it.each([
  [['nonsense'], 'commander.unknownCommand', 'no such command'],
  [['instances'], 'commander.missingArgument', 'missing service name'],
  [['instances', 'a/b'], 'commander.invalidArgument', 'not a name'],
  [['members', '-o', 'xml'], 'commander.invalidArgument', 'no such format'],
  [['members', '--endpoints', 'nowhere'], 'commander.invalidArgument', 'no port'],
  [['wait', 'web', '--timeout', '10x'], 'commander.invalidArgument', 'no such unit'],
  [['register', 'web', '--port', '0'], 'commander.invalidArgument', 'no such port'],
  [['register', 'web'], 'UsageError', 'neither a port nor a command'],
  [
    ['register', 'web', '--port', '1', '--check', 'ftp://h'],
    'commander.invalidArgument',
    'no such check',
  ],
  [
    ['register', 'web', '--port', '1', '--check-interval', '0'],
    'commander.invalidArgument',
    'zero check interval',
  ],
  [['register', 'web', '--named-port', 'metrics'], 'commander.invalidArgument', 'no port'],
  [['register', 'web', '--static', '--', 'true'], 'UsageError', 'static outlives the command'],
  [
    ['register', 'web', '--port', '1', '--check', '/', '--state', 'UP'],
    'UsageError',
    '--check conflicts with --state',
  ],
  [
    ['register', 'web', '--port', '1', '--static', '--grace', '1s'],
    'commander.conflictingOption',
    '--static conflicts with --grace',
  ],
  [['watch', 'web', '--', 'true'], 'UsageError', 'a command without --exec'],
  [['watch', 'web', '--exec'], 'UsageError', '--exec without a command'],
  [['watch', 'web', '--exec', 'true', '--', 'true'], 'UsageError', 'two commands'],
  [['watch', 'web', '--each'], 'UsageError', 'nothing to run'],
  [['watch', 'web', '--exec', 'true', '-o', 'json'], 'UsageError', '--exec conflicts with -o'],
  [
    ['wait', 'web', '--min', '2', '--until', 'gone'],
    'UsageError',
    '--min conflicts with --until gone',
  ],
  [['wait', 'web', '--min', '2', '--id', 'a'], 'UsageError', '--min conflicts with --id'],
  [['completion', 'tcsh'], 'commander.invalidArgument', 'no such shell'],
  [['register', 'web', '--port', 'auto'], 'UsageError', 'no command to receive the port'],
  [['why', 'web/'], 'commander.invalidArgument', 'missing instance ID'],
  [['drain', 'web/a'], 'UsageError', 'no reason'],
  [['drain', 'web/a', '--reason', ''], 'UsageError', 'empty reason'],
  [['deregister', 'web/a', '--for', '1h'], 'UsageError', 'a block needs a reason'],
  [['services', '--timeout', '0'], 'commander.invalidArgument', 'zero timeout'],
  [['wait', 'web', '--timeout', '999h'], 'commander.invalidArgument', 'above the timer limit'],
  [['dev', '--for', '999h'], 'commander.invalidArgument', 'above the timer limit'],
  [['drain', 'web/a', '--reason', 'x', '--for', '1w'], 'commander.invalidArgument', 'no such unit'],
  [['sessions', 'remove', '12'], 'UsageError', 'no reason'],
  [['register', 'web', '--port', '1', '--address', 'a b'], 'commander.invalidArgument', 'no host'],
  [['sessions', 'remove', 'zz', '--reason', 'x'], 'commander.invalidArgument', 'no id'],
  [['services', 'set', 'web'], 'UsageError', 'nothing to set'],
  [
    ['services', 'set', 'web', '--minimum-healthy', '101%'],
    'commander.invalidArgument',
    'above 100%',
  ],
  [['members', 'remov', 'r2'], 'UsageError', 'unknown subcommand'],
  [['members', 'remov', 'r2', '--dry-run'], 'UsageError', 'unknown subcommand with an option'],
  [['members', 'list', 'r2'], 'commander.excessArguments', 'takes no member name'],
  [['tree', 'list', 'config'], 'commander.invalidArgument', 'no path'],
  [
    ['tree', 'remove', '/a', '-r', '--if-version', '1'],
    'UsageError',
    '--if-version conflicts with -r',
  ],
  [['tree', 'set', '/a', 'x', '--if-version', 'y'], 'commander.invalidArgument', 'no version'],
  [
    ['tree', 'set', '/a', 'x', '--if-version', '1', '--create'],
    'commander.conflictingOption',
    '--if-version conflicts with --create',
  ],
  [
    ['tree', 'create', '/a', '--ttl', '1s', '--container'],
    'commander.conflictingOption',
    '--ttl conflicts with --container',
  ],
  [['tree', 'create', '/a/'], 'UsageError', 'its name is empty'],
  [['tree', 'quota', 'set', '/a'], 'UsageError', 'missing limit'],
  [['services', 'set', 'web', '--suspect-timeout', '61m'], 'commander.invalidArgument', 'too long'],
  [
    ['tree', 'watch', '/a', '--from', 'then'],
    'commander.invalidArgument',
    'invalid start revision',
  ],
])('rejects the command line %j with %s (%s)', async (args, code) => {
  expect(await getErrorCode(...args)).toBe(code);
});

it('`rollcall --version` prints the CLI version, while --version after a subcommand is an error', async () => {
  expect(await getErrorCode('--version')).toBe('commander.version');
  expect(await getErrorCode('tree', 'set', '/a', 'x', '--version', 'y')).toBe(
    'commander.unknownOption',
  );
});

it.each(['--version', '-V'])('`rollcall %s` loads no command', async (flag) => {
  expect((await createProgram([flag])).commands).toEqual([]);
  expect(await getErrorCode(flag)).toBe('commander.version');
});

it('error messages escape control characters in the arguments that they repeat', async () => {
  const program = await createProgram([]);
  let stderr = '';
  for (const command of [program, ...listSubcommands(program)]) {
    command.configureOutput({ writeErr: (text) => (stderr += text) });
  }
  await program.parseAsync(['why', 'a\u001b]0;x\u0007'], { from: 'user' }).catch(() => {});
  expect(stderr).toContain('\\u001b');
  expect(stderr).not.toContain('\u001b');
});

it.each([
  [['--endpoints', 'watch:1', 'tree', 'get', '/'], ['tree']],
  [['tree', '--help'], ['tree']],
])('loads only the invoked command for the arguments %j', async (args, names) => {
  const program = await createProgram(args);
  expect(program.commands.map((command) => command.name())).toEqual(names);
});
