/**
 * `rollcall dev`: runs a cluster of real member processes on this machine, for local development.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { InvalidArgumentError, Option } from 'commander';
import { count } from '../../common/format/units.js';
import { OPTIONAL_LISTENERS } from '../../protocols/listener-definitions.js';
import type { Command } from '../command-helpers.js';
import { UsageError } from '../errors.js';
import { waitForAbort } from '../exec/signals.js';
import {
  BASE_PORT,
  createStopController,
  describeDataDir,
  formatCompatLines,
  formatReadyLine,
  formatUiLine,
  planMembers,
  type RequestedCompatPorts,
  withLocalCluster,
} from '../local-cluster.js';
import { formatPlainLogLine } from '../member/plain-log-format.js';
import { parsePositiveDuration } from '../option-parsers.js';
import { note, printLine } from '../output.js';

const MEMBERS_MAX = 7;
const BASE_PORT_MAX = 65_000;

const HELP = `
A member that is killed is restarted after 250 ms. To simulate a longer outage, pause its process with
\`kill -STOP\`, and resume it with \`kill -CONT\`.`;

interface DevFlags {
  readonly members: number;
  readonly basePort: number;
  readonly dataDir?: string;
  readonly for?: number;
  readonly logLevel: string;
  readonly demo?: true;
  readonly release?: true;
  /** The flags of the compatibility APIs, such as `--zookeeper` and `--zookeeper-port`. */
  readonly [flag: string]: unknown;
}

export function addDev(program: Command): void {
  const command = program
    .child('dev', 'run a local cluster until Ctrl-C')
    .option('--members <n>', 'number of members: 1, 3, 5 or 7', parseMembers, 3)
    .option(
      '--data-dir <dir>',
      'keep the data in this directory (default: a temporary directory, removed on exit)',
    )
    .option(
      '--base-port <port>',
      "first port; each member's ports are 10 higher than the last",
      parsePort,
      BASE_PORT,
    );
  for (const { name, port, clientDescription } of OPTIONAL_LISTENERS) {
    command
      .option(
        `--${name}`,
        `require a listener for ${clientDescription}; default: only if its port is free`,
      )
      .option(
        `--${name}-port <port>`,
        `first port for ${clientDescription}, plus 1 per member (default: ${port}, shifted with --base-port)`,
        parsePort,
      );
  }
  command
    .option('--for <duration>', 'exit after this long', parsePositiveDuration)
    .option('--log-level <level>', 'log level of the members', 'warn')
    .addOption(
      new Option(
        '--demo',
        'also run demo servers and a caller, which you can kill and observe',
      ).conflicts([
        'members',
        'logLevel',
        ...OPTIONAL_LISTENERS.flatMap(({ name }) => [name, `${name}Port`]),
      ]),
    )
    .option('--release', 'with --demo: roll out a bad version to a few users, then roll it back')
    .action(async (flags: DevFlags) => {
      if (!flags.demo && flags.release)
        throw new UsageError(
          '--release is a part of the demonstration',
          '--release requires --demo',
        );
      if (!flags.demo) return runDev(flags);
      const { runDemo } = await import('../demo/demo.js');
      await runDemo(flags);
    });
  command
    .examples([
      ['', 'three members; `connect()` finds them from this directory'],
      ['--members 1 --data-dir ./data', 'one member with persistent data'],
      ['--zookeeper', 'fail if the ZooKeeper listener cannot be opened'],
      ['--demo', 'k kills the leader, s stops a server, q quits'],
      ['--demo --for 10s </dev/null', 'one line per event, for ten seconds'],
    ])
    .addHelpText('after', HELP);
}

async function runDev(flags: DevFlags): Promise<void> {
  if (flags.dataDir !== undefined) checkExistingMembers(flags.dataDir, flags.members);
  const stopSignal = createStopController(flags.for).signal;
  const options = {
    ...flags,
    data: flags.dataDir,
    compatRequests: getRequestedCompatApis(flags),
    onEvent: (name: string, message: string) => note(`${name}  ${message}`),
    onLog: (line: string) => note(process.stderr.isTTY ? formatPlainLogLine(line) : line),
  };
  printLine(`Rollcall dev: ${count(flags.members, 'member')}. ${describeDataDir(flags.dataDir)}`);
  await withLocalCluster(options, stopSignal, async (localCluster) => {
    printLine(formatReadyLine(localCluster));
    printLine(formatUiLine(localCluster));
    for (const line of formatCompatLines(localCluster)) printLine(line);
    await waitForAbort(localCluster.signal);
  });
}

/**
 * Throws if the data directory belongs to a larger cluster. A cluster can grow, but if started with
 * fewer members it would wait for the missing ones.
 */
function checkExistingMembers(dir: string, members: number): void {
  const plans = planMembers(MEMBERS_MAX, BASE_PORT);
  const existingCount = plans.filter(({ name }) => existsSync(join(dir, name))).length;
  if (existingCount <= members) return;
  throw new UsageError(
    `${dir} contains the data of a cluster of ${existingCount} members`,
    `--members ${existingCount % 2 === 1 ? existingCount : existingCount + 1}, or another directory with --data-dir`,
  );
}

/**
 * Returns the compatibility APIs that the flags require. Specifying a port implies that its API is
 * required.
 */
function getRequestedCompatApis(flags: DevFlags): RequestedCompatPorts {
  return Object.fromEntries(
    OPTIONAL_LISTENERS.map(({ name }) => [
      name,
      (flags[`${name}Port`] ?? flags[name]) as number | true | undefined,
    ]),
  );
}

function parseMembers(text: string): number {
  const members = Number(text);
  if (members % 2 === 1 && members <= MEMBERS_MAX) return members;
  throw new InvalidArgumentError('Expected 1, 3, 5 or 7: an even number adds no fault tolerance.');
}

export function parsePort(text: string): number {
  const port = Number(text);
  if (Number.isInteger(port) && port >= 1024 && port <= BASE_PORT_MAX) return port;
  throw new InvalidArgumentError(`Expected a port from 1024 to ${BASE_PORT_MAX}.`);
}
