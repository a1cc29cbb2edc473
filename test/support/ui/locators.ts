/** Finds and operates the elements that most tests of the web UI need. */
import type { Page } from 'playwright-core';

export const button = (page: Page, name: string | RegExp) =>
  page.getByRole('button', { name, exact: true });

export const link = (page: Page, name: string | RegExp) =>
  page.getByRole('link', { name, exact: true });

export const section = (page: Page, title: string) =>
  page.locator(`section:has(> h2:text-is("${title}"))`);

/** Enters a reason in the open dialog, and presses the button with this name. */
export async function confirm(page: Page, name: string, reason = 'planned'): Promise<void> {
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel(/^Reason/).fill(reason);
  await dialog.getByRole('button', { name, exact: true }).click();
}
