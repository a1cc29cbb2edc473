/** Builds the documentation site, and checks its links, its layout and its search in Chromium. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { listFiles, root } from '../../../scripts/staleness.mjs';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';
import {
  launchBrowser,
  measureHorizontalOverflow,
  missingBrowser,
  NARROW_VIEWPORT,
  openTab,
} from '../../support/ui/browser.js';

const DIR = '.site/html';
const ORIGIN = 'http://docs.test';
const BASE = '/rollcall/';

const toFile = ({ pathname }: URL): string =>
  decodeURIComponent(pathname).replace(BASE, `${DIR}/`).replace(/\/$/, '/index.html');
const toUrl = (file: string): string => file.replace(`${DIR}/`, ORIGIN + BASE);

function findBrokenLinks(files: readonly string[]): string[] {
  const textByFile = new Map(
    files.map((file) => [
      file,
      file.endsWith('.html') ? readFileSync(join(root, file), 'utf8') : '',
    ]),
  );
  return [...textByFile].flatMap(([file, text]) =>
    [...text.matchAll(/<[^<>]* (?:href|src|srcset)="([^"]+)"/g)].flatMap(([, href]) => {
      const url = new URL(href!, toUrl(file));
      const anchor = url.hash && ` id="${decodeURIComponent(url.hash.slice(1))}"`;
      const isValid = url.origin !== ORIGIN || textByFile.get(toFile(url))?.includes(anchor);
      return isValid ? [] : `${file}: ${href}`;
    }),
  );
}

async function search(page: Page, text: string): Promise<void> {
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill(text);
  await page.getByRole('option').first().click();
}

test(
  'the site has no broken link, fits a narrow window, and can be searched',
  async (context) => {
    skipIfMissing(context, missingBrowser);
    await runTool('scripts/site.mjs', '--base', BASE);
    const files: string[] = listFiles(DIR);
    expect(findBrokenLinks(files)).toEqual([]);
    expect(findBrokenLinks(files.filter((file) => !file.endsWith('concepts.html')))).not.toEqual(
      [],
    );

    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const { page, browserErrors } = await openTab(browser, 'about:blank', {
      viewport: NARROW_VIEWPORT,
    });
    await page.route(`${ORIGIN}/**`, (route) =>
      route.fulfill({ path: join(root, toFile(new URL(route.request().url()))) }),
    );
    for (const file of files.filter((name) => /html\/(index|docs\/.*)\.html$/.test(name))) {
      await page.goto(toUrl(file));
      expect.soft(await measureHorizontalOverflow(page), file).toBe(0);
    }
    await page.goto(ORIGIN + BASE, { waitUntil: 'networkidle' });
    await search(page, 'single sign-on');
    await page.waitForURL(/operations\/sign-in/);
    await search(page, 'RegisterOptions');
    await page.waitForURL(/api\/.*RegisterOptions/);
    expect(browserErrors).toEqual([]);
  },
  15 * MINUTE_MS,
);
