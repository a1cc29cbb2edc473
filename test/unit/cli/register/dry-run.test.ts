/** Tests how `rollcall register --dry-run` describes what a registration would do. */
import { describe, expect, it } from 'vitest';
import {
  describePreview,
  getAddressFlag,
  type IdHolder,
} from '../../../../src/cli/commands/register/dry-run.js';
import { asRevision } from '../../../../src/model/ids.js';
import { instance } from '../../../support/instance.js';

const SPEC = instance({ id: 'blue', address: '10.0.0.1', port: 80 });
const ELSEWHERE = instance({ id: 'blue', address: '10.0.0.2', port: 80 });
const SESSION = { id: 7, label: 'server pid 1', detached: false };
const taking = (holder?: IdHolder) =>
  describePreview({ takesOver: holder !== undefined, override: undefined }, SPEC, holder);

it.each([
  [undefined, '--address'],
  ['8080', '--address'],
  ['outside.example:8080', '--advertise'],
])('an address that was given is explained by its flag: --advertise %s', (advertise, flag) => {
  expect(getAddressFlag({ options: { advertise } })).toBe(flag);
});

describe('a registration', () => {
  it('joins when the id is free', () => {
    expect(taking()).toMatchInlineSnapshot(`"it would be registered"`);
  });

  it('takes its own place again, even a live one', () => {
    expect(taking({ instance: SPEC, session: SESSION })).toMatchInlineSnapshot(
      `"it would renew its registration: same address and port"`,
    );
  });

  it('takes over from who is gone, and from who is displaced', () => {
    const gone = { ...SESSION, detached: true };
    expect(taking({ instance: ELSEWHERE, session: gone })).toMatchInlineSnapshot(
      `"it would replace a disconnected instance"`,
    );
    expect(taking({ instance: ELSEWHERE, session: SESSION })).toContain('10.0.0.2:80');
  });

  it('shows DRAINING when an operator drains it', () => {
    const by = { actor: 'ann', reason: 'upgrade', until: 0, revision: asRevision(5) };
    const answer = { takesOver: false, override: { action: 'drain', ...by } } as const;
    expect(describePreview(answer, SPEC, undefined)).toMatchInlineSnapshot(
      `"it would be registered; it would show DRAINING: drained by ann (upgrade)"`,
    );
  });
});
