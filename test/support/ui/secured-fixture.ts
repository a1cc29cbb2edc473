/**
 * A web UI fixture with enforced access control, several users and a service of 2,000 instances,
 * so that every list has more rows than one page.
 */
import type { Page } from 'playwright-core';
import { beforeAll } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { missingBrowser } from './browser.js';
import { START_MS, type UiFixture, useUiFixture } from './fixture.js';

const INSTANCES = 2_000;
const BATCH_SIZE = 100;
const ROLES = { ann: 'operator', bo: 'operator', cy: 'config-reader', web: 'service:web' };

export type User = keyof typeof ROLES;

export interface SecuredUiFixture extends UiFixture {
  readonly admin: Client;
  readonly tokens: Readonly<Record<User, string>>;
  /** Fills in and submits the sign-in form. */
  signIn(page: Page, user: User): Promise<void>;
  /** Opens a route in a new browser context, and signs in. */
  openAs(user: User, route: string, member?: string): Promise<Page>;
}

export function useSecuredUiFixture(): () => SecuredUiFixture {
  const getBase = useUiFixture();
  let fixture: SecuredUiFixture | undefined;
  beforeAll(async () => {
    if (missingBrowser !== undefined) return;
    const base = getBase();
    const { access } = base.client.admin;
    const token = await access.createToken('root', { roles: ['admin'] });
    const admin = connect(base.cluster.endpoints, { token });
    await access.setRole('config-reader', ['read /config']);
    const tokens = {} as Record<User, string>;
    for (const [user, role] of Object.entries(ROLES))
      tokens[user as User] = await access.createToken(user, { roles: [role] });
    await admin.admin.access.setMode('enforce', {
      allowUnauthenticatedPeers: true,
      allowDeregistrations: true,
    });
    await createMany(INSTANCES, (i) => admin.register('big', { port: 1 + i }, { id: `i${i}` }));
    const signIn = async (page: Page, user: User) => {
      await page.getByLabel('Token').fill(tokens[user]);
      await page.keyboard.press('Enter');
      await page.locator('.menu b', { hasText: user }).waitFor({ state: 'attached' });
    };
    const openAs = async (user: User, route: string, at = 'r1') => {
      const { page } = await base.open(route, { at });
      await signIn(page, user);
      return page;
    };
    fixture = { ...base, admin, tokens, signIn, openAs };
    return () => admin.close();
  }, 2 * START_MS);
  return () => fixture!;
}

/** Calls `create` for each index, in concurrent batches. */
export async function createMany(count: number, create: (i: number) => Promise<unknown>) {
  for (let start = 0; start < count; start += BATCH_SIZE) {
    const length = Math.min(BATCH_SIZE, count - start);
    await Promise.all(Array.from({ length }, (_, i) => create(start + i)));
  }
}
