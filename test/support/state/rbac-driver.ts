/** Test driver for a state machine with RBAC enforcement turned on. */
import type { Rule } from '../../../src/common/model/access.js';
import type { CommandBody } from '../../../src/common/model/command.js';
import { bytes, create, Driver } from './driver.js';

export const AUDIT_INFO = { actor: 'ann', reason: '' };
export const roleBinding = (...roles: string[]): Rule => ({ kind: 'holder', roles });
export const setRule = (name: string, rule: Rule) =>
  ({ kind: 'setRule', name, rule, ...AUDIT_INFO }) as const;
export const ROOT_USER = 'cert:root';

/**
 * A driver that submits commands as a client does, with a request number. Entries without a number
 * count as the leader's own and bypass authorization.
 */
export class RbacDriver extends Driver {
  #requestNumber = 0;

  executeAs(identity: string, body: CommandBody, session = 0): string {
    const number = ++this.#requestNumber;
    const inSession = session === 0 ? {} : { session, epoch: 1, seq: 0 };
    return this.executeForCode(body, {
      identities: ['ip:10.0.0.9', identity],
      number,
      ...inSession,
    });
  }
}

export function createEnforcingDriver(rules: Readonly<Record<string, Rule>> = {}): RbacDriver {
  const driver = new RbacDriver();
  driver.execute(create('/config', { data: bytes('x') }));
  driver.execute(create('/services', { nodeKind: 'container' }));
  driver.execute(setRule(ROOT_USER, roleBinding('admin')));
  for (const [name, rule] of Object.entries(rules)) driver.execute(setRule(name, rule));
  driver.execute(setRule('', { kind: 'mode', mode: 'enforce' }));
  return driver;
}
