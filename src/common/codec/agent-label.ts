/**
 * The label of an agent's session, which is also the encoding of its delegator up to cluster
 * version 14: "agent HOST for IDENTITY... as of REVISION". Stored sessions and agents of 0.2.0
 * have no other, and members of 0.2.0 read no other, so the syntax must not change.
 */
import { SESSION_LABEL_BYTES_MAX } from '../model/limits.js';
import type { Delegator } from '../model/session.js';

// The default label of a program named `agent` is "agent pid 1 on HOST".
const AGENT_LABEL = /^agent (\S+)(?: for((?: (?:token|jwt|group):[^ \n]+)+) as of (\d+))?$/;

/**
 * Returns the label of the sessions of a host's agent. It omits the first groups if they do not
 * fit, which can only make a cluster that relies on the label remove an instance.
 */
export function formatAgentLabel(host: string, delegator?: Delegator): string {
  if (delegator === undefined) return `agent ${host}`;
  const names = delegator.identities.map((it) => it.replace(/[ %]/g, encodeURIComponent));
  const format = () => `agent ${host} for ${names.join(' ')} as of ${delegator.revision}`;
  const encoder = new TextEncoder();
  while (names.length > 1 && encoder.encode(format()).length > SESSION_LABEL_BYTES_MAX)
    names.shift();
  return format();
}

/** Returns the host of an agent's session, or undefined for any other label. */
export function parseAgentLabel(label: string): string | undefined {
  return AGENT_LABEL.exec(label)?.[1];
}

/** The fields that a session's row and the command that opens it have in common. */
interface LabeledSession {
  readonly label: string;
  readonly delegator?: Delegator | undefined;
}

/** Completes a decoded session that has no delegator with the one that its label encodes. */
export function addLabelDelegator<Session extends LabeledSession>(session: Session): Session {
  if (session.delegator !== undefined) return session;
  const delegator = parseDelegator(session.label);
  return delegator === undefined ? session : { ...session, delegator };
}

/**
 * Reverses `addLabelDelegator` before a session is encoded. A session whose label encodes exactly
 * its delegator thereby keeps the bytes and the digest that it has at cluster version 14.
 */
export function omitLabelDelegator<Session extends LabeledSession>(session: Session): Session {
  const { delegator, label } = session;
  const isInLabel = delegator !== undefined && isSameDelegator(delegator, parseDelegator(label));
  return isInLabel ? { ...session, delegator: undefined } : session;
}

function parseDelegator(label: string): Delegator | undefined {
  const [, , names, revision] = AGENT_LABEL.exec(label) ?? [];
  const identities = names
    ?.slice(1)
    .split(' ')
    .map((name) => name.replace(/%2[05]/g, decodeURIComponent));
  return identities && { identities, revision: Number(revision) };
}

function isSameDelegator(a: Delegator, b: Delegator | undefined): boolean {
  return (
    a.revision === b?.revision &&
    a.identities.length === b.identities.length &&
    a.identities.every((identity, i) => identity === b.identities[i])
  );
}
