/** Checks that the CLI can set every instance field that the SDK can set. */
import { Command } from 'commander';
import { expect, test } from 'vitest';
import {
  FIELD_OPTIONS,
  type RegisterFlags,
  toRegisterArgs,
} from '../../../../src/cli/commands/register/arguments.js';
import type { RegistrationFields } from '../../../../src/common/model/instance.js';

test('every instance field, including the base path, can be set with a flag of `rollcall register`', () => {
  const flagValues: Readonly<Record<keyof RegistrationFields, string>> = {
    address: '10.0.0.1',
    ports: 'metrics=9100',
    protocol: 'https',
    basePath: '/api',
    weight: '7',
    zone: 'a',
    host: 'node1',
    tags: 'v=2',
    state: 'down',
  };
  const command = new Command();
  for (const option of Object.values(FIELD_OPTIONS)) command.addOption(option);
  const names = Object.keys(flagValues) as (keyof RegistrationFields)[];
  command.parse(
    names.flatMap((name) => [FIELD_OPTIONS[name].long!, flagValues[name]]),
    { from: 'user' },
  );
  const flags = command.opts<RegisterFlags>();
  expect(toRegisterArgs({ service: 'web', commandLine: [], flags }, 80).target).toEqual({
    port: 80,
    address: '10.0.0.1',
    protocol: 'https',
    basePath: '/api',
    weight: 7,
    zone: 'a',
    host: 'node1',
    tags: { v: '2' },
    ports: { metrics: 9100 },
    state: 'DOWN',
  });
});
