/**
 * Rewrites commands for a cluster at version 13, whose members may be unable to decode a check's
 * `recheckRevision` or a command's `overrideRevision`. Clients send those fields without knowing the
 * cluster's version.
 */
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

/** Returns a valid encoded body without the fields that the cluster version does not have. */
export function downgradeBody(kind: CommandKind, body: Uint8Array, version: number): Uint8Array {
  if (version >= RECHECK_VERSION || !(REPORTING_KINDS.has(kind) || OVERRIDE_KINDS.has(kind)))
    return body;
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
