/**
 * Rewrites commands for a cluster at an older version, whose members may be unable to decode a
 * newer field. Clients send those fields without knowing the cluster's version.
 */

import { DELEGATOR_VERSION } from '../model/access-versions.js';
import { RECHECK_VERSION } from '../model/cluster-version.js';
import type { CommandBody, CommandKind } from '../model/command.js';
import type { CheckSpec } from '../model/health-check.js';
import { ByteReader } from './byte-buffer.js';
import { decodeBody, encodeBody } from './command.js';

/** The commands in which clients report checks. Members omit the field from their own probes. */
const REPORTING_KINDS: ReadonlySet<CommandKind> = new Set([
  'openSession',
  'register',
  'updateInstance',
  'putCheck',
]);

const OVERRIDE_KINDS: ReadonlySet<CommandKind> = new Set(['setOverride', 'undrainHost']);

/** The preconditions that cluster version 15 added, by command. */
const VERSION_15_PRECONDITIONS: Partial<Record<CommandKind, string>> = {
  setRule: 'expectedRoles',
  promote: 'expectedPrimary',
  drainHost: 'overrideRevision',
  removeHost: 'overrideRevision',
  revokeSession: 'nodesRevision',
};

/** Returns a valid encoded body without the fields that the cluster version does not have. */
export function downgradeBody(kind: CommandKind, body: Uint8Array, version: number): Uint8Array {
  if (version >= DELEGATOR_VERSION) return body;
  const version14Body = toVersion14(kind, body);
  return version >= RECHECK_VERSION ? version14Body : toVersion13(kind, version14Body);
}

/**
 * Removes a precondition, a set's `createAs`, and the delegator of a new session, which then has the
 * one that its label encodes.
 */
function toVersion14(kind: CommandKind, body: Uint8Array): Uint8Array {
  const precondition = VERSION_15_PRECONDITIONS[kind];
  if (precondition !== undefined)
    return encodeBody({ ...decodeBody(kind, new ByteReader(body)), [precondition]: undefined });
  if (kind !== 'openSession' && kind !== 'set') return body;
  const decoded = decodeBody(kind, new ByteReader(body));
  if ('createAs' in decoded) return encodeBody({ ...decoded, createAs: undefined });
  return 'delegator' in decoded ? encodeBody({ ...decoded, delegator: undefined }) : body;
}

/** Removes a check's `recheckRevision` and a command's `overrideRevision`. */
function toVersion13(kind: CommandKind, body: Uint8Array): Uint8Array {
  if (!REPORTING_KINDS.has(kind) && !OVERRIDE_KINDS.has(kind)) return body;
  const decoded = decodeBody(kind, new ByteReader(body));
  const downgraded =
    'overrideRevision' in decoded
      ? { ...decoded, overrideRevision: undefined }
      : withoutRechecks(decoded);
  return downgraded === decoded ? body : encodeBody(downgraded);
}

function withoutRechecks<Body extends CommandBody>(body: Body): Body {
  if (body.kind === 'putCheck') return { ...body, check: withoutRecheck(body.check) };
  if (body.kind === 'openSession' && body.registration !== undefined) {
    const { registration } = body;
    return { ...body, registration: { ...registration, body: withoutRechecks(registration.body) } };
  }
  if ((body.kind === 'register' || body.kind === 'updateInstance') && body.extension) {
    const { extension } = body;
    return { ...body, extension: { ...extension, checks: extension.checks.map(withoutRecheck) } };
  }
  return body;
}

function withoutRecheck({ recheckRevision: _, ...check }: CheckSpec): CheckSpec {
  return check;
}
