/** Who acts. Apart from the calls, so that the help of commands that need it loads no protobuf. */
import { hostname, userInfo } from 'node:os';
import type { AuditInfo } from '../types.js';

/** What every act says for the audit. */
export interface Signed {
  readonly actor: string;
  readonly reason: string;
}

/** Looked up once, and only when it is needed. */
let known: string | undefined;

/** Who acts, when nobody says: the user and the host of this process. */
export function byline({ actor, reason = '' }: AuditInfo): Signed {
  return { actor: actor ?? ownName(), reason };
}

function ownName(): string {
  known ??= `${userName()}@${hostname()}`;
  return known;
}

/** A container's user may have no name. */
function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}`;
  }
}
