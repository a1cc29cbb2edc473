/** Tests how `rollcall register --dry-run` describes what a registration would do. */
import { describe, expect, it } from 'vitest';
import {
  describePreview,
  getAddressFlag,
  type IdHolder,
} from '../../../../src/cli/commands/register/dry-run.js';
import { asRevision } from '../../../../src/model/id-types.js';
import { instance } from '../../../support/instance.js';

const SPEC = instance({ id: 'blue', address: '10.0.0.1', port: 80 });
const INSTANCE_AT_OTHER_ADDRESS = instance({ id: 'blue', address: '10.0.0.2', port: 80 });
const SESSION = { id: 7, label: 'server pid 1', detached: false };
const describeDryRun = (holder?: IdHolder) =>
  describePreview({ takesOver: holder !== undefined, override: undefined }, SPEC, holder);

it.each([
  [undefined, '--address'],
  ['8080', '--address'],
  ['outside.example:8080', '--advertise'],
])(
  "`register --dry-run` names the flag that supplied the instance's address when --advertise is %s",
  (advertise, flag) => {
    expect(getAddressFlag({ options: { advertise } })).toBe(flag);
  },
);

describe('dry run of a registration', () => {
  it('a dry run reports a new registration when the instance ID is free', () => {
    expect(describeDryRun()).toMatchInlineSnapshot(`"it would be registered"`);
  });

  it('a dry run reports a renewal when a live instance has the same ID, address and port', () => {
    expect(describeDryRun({ instance: SPEC, session: SESSION })).toMatchInlineSnapshot(
      `"it would renew its registration: same address and port"`,
    );
  });

  it('a dry run reports the takeover of an ID from a disconnected or a live instance at another address', () => {
    const detachedSession = { ...SESSION, detached: true };
    expect(
      describeDryRun({ instance: INSTANCE_AT_OTHER_ADDRESS, session: detachedSession }),
    ).toMatchInlineSnapshot(`"it would replace a disconnected instance"`);
    expect(describeDryRun({ instance: INSTANCE_AT_OTHER_ADDRESS, session: SESSION })).toContain(
      '10.0.0.2:80',
    );
  });

  it('a registration dry run reports that the instance would be DRAINING if an operator has drained its ID', () => {
    const overrideFields = { actor: 'ann', reason: 'upgrade', until: 0, revision: asRevision(5) };
    const response = {
      takesOver: false,
      override: { action: 'drain', ...overrideFields },
    } as const;
    expect(describePreview(response, SPEC, undefined)).toMatchInlineSnapshot(
      `"it would be registered; it would be DRAINING: drained by ann (upgrade)"`,
    );
  });
});
