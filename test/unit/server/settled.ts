import type { MemberId } from '../../../src/model/ids.js';
import type { PeerMessage } from '../../../src/model/peer-messages.js';
import type { Core, Effects } from '../../../src/server/core.js';

/** What a member does before it answers its clients, as if it asked for all of it at once. */
export function settled(core: Core): Effects {
  const before = core.settle();
  const after = before.fence === undefined ? core.apply() : undefined;
  if (after === undefined) return before;
  const sends = new Map<MemberId, readonly PeerMessage[]>(before.sends);
  for (const [to, messages] of after.sends) sends.set(to, [...(sends.get(to) ?? []), ...messages]);
  return {
    persists: [...before.persists, ...after.persists],
    sends,
    install: after.install ?? before.install,
    liftQuarantine: before.liftQuarantine || after.liftQuarantine,
    fence: after.fence,
  };
}
