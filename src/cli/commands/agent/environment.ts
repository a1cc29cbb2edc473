/**
 * The environment variables of the agent's flags. They have their own prefix, so that an agent and
 * a member can share an environment. The rules are those of a member's variables.
 */
import type { Option } from 'commander';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import type { Command } from '../../command-helpers.js';
import { UsageError } from '../../errors.js';

const PREFIX = 'ROLLCALL_AGENT_';
/** Kubernetes sets these variables in every pod if a Service is named rollcall-agent. */
const SERVICE_LINK_PATTERN = /_(SERVICE_(HOST|PORT)|AGENT_PORT$|PORT_\d)/;

/** Gives each flag that the command has so far a variable, which the flag overrides. */
export function addVariables(command: Command): void {
  for (const option of command.options) {
    const variable = `${PREFIX}${option.name().toUpperCase().replaceAll('-', '_')}`;
    option.env(variable);
    // Commander emits this event unless the flag was given. Its own handler would parse an empty
    // value, and enable a boolean flag whatever the value is.
    command.on(`optionEnv:${option.name()}`, () => {
      const text = process.env[variable];
      if (text) command.setOptionValue(option.attributeName(), parseVariable(option, text));
    });
  }
}

function parseVariable(option: Option, text: string): unknown {
  const message = `${option.envVar} has the invalid value "${text}"`;
  if (option.isBoolean()) {
    if (text === 'true' || text === 'false') return text === 'true' || undefined;
    throw new UsageError(message, 'use true or false');
  }
  try {
    return option.parseArg === undefined ? text : option.parseArg(text, undefined);
  } catch (error) {
    throw new UsageError(message, (error as Error).message);
  }
}

/** Throws a usage error for a variable that is misspelled, which would otherwise be ignored. */
export function checkVariables({ options }: Command): void {
  const knownNames = options.flatMap(({ envVar }) => envVar?.slice(PREFIX.length) ?? []);
  for (const variable of Object.keys(process.env)) {
    if (!variable.startsWith(PREFIX) || SERVICE_LINK_PATTERN.test(variable)) continue;
    if (options.some(({ envVar }) => envVar === variable)) continue;
    const names = findSimilarNames(variable.slice(PREFIX.length), knownNames);
    if (names.length > 0)
      throw new UsageError(
        `${variable} is not a known setting${formatDidYouMean(names.map((name) => PREFIX + name))}`,
        'see `rollcall agent --help --all`',
      );
  }
}
