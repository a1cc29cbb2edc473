/** Test driver for a state machine with RBAC enforcement turned on. */
import type { Rule } from '../../../src/model/access.js';
import type { CommandBody } from '../../../src/model/command.js';
import { bytes, create, Driver } from './driver.js';

export const BY = { actor: 'ann', reason: '' };
export const holder = (...roles: string[]): Rule => ({ kind: 'holder', roles });
export const setRule = (name: string, rule: Rule) =>
  ({ kind: 'setRule', name, rule, ...BY }) as const;
export const ROOT_USER = 'cert:root';

/**
 * A driver that submits commands as a client does, with a request number. Entries without a number
 * count as the leader's own and bypass authorization.
 */
export class Guarded extends Driver {
  #number = 0;

  as(identity: string, body: CommandBody, session = 0): string {
    const number = ++this.#number;
    const inSession = session === 0 ? {} : { session, epoch: 1, seq: 0 };
    return this.answer(body, { identities: ['ip:10.0.0.9', identity], number, ...inSession });
  }
}

export function enforced(rules: Readonly<Record<string, Rule>> = {}): Guarded {
  const driver = new Guarded();
  driver.ask(create('/config', { data: bytes('x') }));
  driver.ask(create('/services', { nodeKind: 'container' }));
  driver.ask(setRule(ROOT_USER, holder('admin')));
  for (const [name, rule] of Object.entries(rules)) driver.ask(setRule(name, rule));
  driver.ask(setRule('', { kind: 'mode', mode: 'enforce' }));
  return driver;
}
