/** Generates the logs that `replay.test.ts` records: random scripts, and each command by each role. */
import * as fc from 'fast-check';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import {
  create,
  type EnvelopeOptions,
  encodeEntry,
  openBody,
  register,
  remove,
  set,
} from '../../../../support/state/driver.js';
import { ROOT_USER, roleBinding, setRule } from '../../../../support/state/rbac-driver.js';
import { BODIES } from '../../../common/codec/golden/examples.js';
import { anyWideScript } from '../script-generators.js';

const RANDOM_SCRIPTS = 60;
const ROLES = ['admin', 'operator', 'service', 'service:web', 'service:db', 'caller'];
const CLIENT = 'cert:me';
/** A session's ID is the revision that opened it. */
const OWN_SESSION = { session: 1, epoch: 1 };
const OTHER_SESSION = { session: 2, epoch: 1 };

const INSTANCE_COMMANDS = ['own', 'other', 'static', 'new'].flatMap((id) => {
  const path = `/services/web/${id}`;
  const deregister = { kind: 'deregister', service: 'web', id, incarnation: 0, actor: '' };
  return Object.entries({
    create: create(path, { nodeKind: 'ephemeral' }),
    set: set(path, '{}'),
    delete: remove(path),
    register: register('web', id),
    'take over': register('web', id, { takeover: true }),
    deregister: { ...deregister, reason: '' } as CommandBody,
    'deregister with a reason': { ...deregister, reason: 'failed' } as CommandBody,
  }).map(([action, body]) => [`${action} the ${id} instance`, body] as const);
});

function createAccessLog(role: string, body: CommandBody, session: EnvelopeOptions): Uint8Array[] {
  const identities = [CLIENT];
  return [
    encodeEntry(openBody({ secret: 1 }), { identities }),
    encodeEntry(openBody({ secret: 2 })),
    encodeEntry(register('web', 'own'), { ...OWN_SESSION, identities }),
    encodeEntry(register('web', 'other'), OTHER_SESSION),
    encodeEntry(register('web', 'static', { isStatic: true })),
    encodeEntry(setRule(ROOT_USER, roleBinding('admin'))),
    encodeEntry(setRule(CLIENT, roleBinding(role))),
    encodeEntry(setRule('', { kind: 'mode', mode: 'enforce' })),
    encodeEntry(body, { ...session, identities, number: 1 }),
  ];
}

/** Returns the encoded entries of each log by its name. */
export async function generateLogs(): Promise<Map<string, Uint8Array[]>> {
  const logs = new Map<string, Uint8Array[]>();
  const scripts = await fc.sample(anyWideScript, { seed: 1, numRuns: RANDOM_SCRIPTS });
  for (const [i, steps] of scripts.entries())
    logs.set(
      `random script ${i}`,
      steps.map(({ body, asking }) => encodeEntry(body, asking)),
    );
  for (const role of ROLES)
    for (const [name, body] of [...INSTANCE_COMMANDS, ...Object.entries(BODIES)]) {
      logs.set(`${role}, in a session: ${name}`, createAccessLog(role, body, OWN_SESSION));
      logs.set(`${role}, without a session: ${name}`, createAccessLog(role, body, {}));
    }
  return logs;
}
