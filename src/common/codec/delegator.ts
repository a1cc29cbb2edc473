/**
 * The encoding of a session's delegator from cluster version 15 on. It is written only for a
 * delegator that the session's label does not encode (`agent-label.ts`).
 */
import type { Delegator } from '../model/session.js';
import {
  COUNT,
  type Field,
  IDENTITIES,
  validateCount,
  validateIdentities,
} from './command-field-codecs.js';
import { structCodec } from './struct-codec.js';

export const DELEGATOR = structCodec<Delegator>({ identities: IDENTITIES, revision: COUNT });

/** No valid session timeout begins with this byte. */
const DELEGATOR_MARKER = 0;

/**
 * The delegator in the command that opens a session, which takes no bytes if it is absent. It
 * precedes the timeout, because the command's registration extends to the end of the entry.
 */
export const MARKED_DELEGATOR: Field<Delegator | undefined> = {
  write: (writer, delegator) => {
    if (delegator === undefined) return;
    writer.u8(DELEGATOR_MARKER);
    DELEGATOR.write(writer, delegator);
  },
  read: (reader) => (reader.skipIf(DELEGATOR_MARKER) ? DELEGATOR.read(reader) : undefined),
  validate: (delegator) => {
    const validationError = delegator && validateDelegator(delegator);
    return validationError && `${validationError}, in the delegator`;
  },
};

/** The RBAC policy joins identities with newlines, so one that contains any could pose as several. */
const TOKEN_IDENTITY = /^(?:token|jwt|group):[^\n]+$/;

function validateDelegator({ identities, revision }: Delegator): string | undefined {
  if (identities.length === 0) return 'identities must not be empty';
  const validationError = validateIdentities(identities) ?? validateCount('revision', revision);
  if (validationError !== undefined) return validationError;
  const invalid = identities.find((identity) => !TOKEN_IDENTITY.test(identity));
  if (invalid === undefined) return undefined;
  return `an identity must be one line that starts with token:, jwt: or group:, got ${JSON.stringify(invalid)}`;
}
