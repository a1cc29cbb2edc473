/**
 * Browser helpers for tests: Debian's Chromium, driven by playwright-core. If Chromium is missing,
 * the tests are skipped with a reason.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { onTestFinished } from 'vitest';

const BROWSER_PATHS = ['/usr/bin/chromium', '/usr/bin/chromium-browser', '/usr/bin/google-chrome'];
const executablePath = BROWSER_PATHS.find((path) => existsSync(path));

/**
 * Host name that the test browser resolves to this machine. Tests avoid "localhost", where browsers
 * allow things that they block on other hosts.
 */
export const HOST = 'roll.test';

/** The reason to skip browser tests, or undefined if a browser is installed. */
export const missingBrowser =
  executablePath === undefined ? 'Chromium is not installed: apt-get install chromium' : undefined;

/** Every other name and address fails to resolve, so no link or redirect can leave loopback. */
const RESOLVER_RULES = `MAP ${HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.*, EXCLUDE ::1`;

/** `home` is a home directory whose certificate database the browser uses. */
export function launchBrowser(home?: string): Promise<Browser> {
  return chromium.launch({
    ...(home !== undefined && { env: { ...process.env, HOME: home } }),
    executablePath: executablePath!,
    args: ['--no-sandbox', `--host-resolver-rules=${RESOLVER_RULES}`],
  });
}

export const WIDE_VIEWPORT = { width: 1280, height: 900 };
export const NARROW_VIEWPORT = { width: 360, height: 740 };

/**
 * Timeout for each Playwright action. It is shorter than the test timeout, so that a failure names
 * the action that timed out.
 */
const STEP_TIMEOUT_MS = 15_000;

export interface BrowserTab {
  readonly page: Page;
  /**
   * Errors that the browser reported, such as Content Security Policy violations and script errors.
   */
  readonly browserErrors: string[];
  /** URLs of all requests, in order. */
  readonly requests: string[];
}

/**
 * Opens the address in a new, isolated browser context, as a separate user would. The context
 * closes when the test ends.
 */
export async function openTab(
  browser: Browser,
  address: string,
  options: BrowserContextOptions = {},
): Promise<BrowserTab> {
  const context = await browser.newContext({ viewport: WIDE_VIEWPORT, ...options });
  onTestFinished(() => context.close());
  const page = await context.newPage();
  page.setDefaultTimeout(STEP_TIMEOUT_MS);
  const browserErrors: string[] = [];
  const requests: string[] = [];
  page.on('pageerror', ({ message }) => browserErrors.push(message));
  page.on('console', (message) => {
    if (message.type() === 'error') browserErrors.push(message.text());
  });
  page.on('request', (request) => requests.push(request.url()));
  await page.goto(address);
  return { page, browserErrors, requests };
}

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js');

interface Violation {
  readonly id: string;
  readonly nodes: readonly { readonly html: string; readonly failureSummary: string }[];
}

/** Runs axe-core on the page and returns one line per accessibility violation. */
export async function findAccessibilityViolations(page: Page): Promise<string[]> {
  await page.evaluate(readFileSync(AXE, 'utf8'));
  const violations: readonly Violation[] = await page.evaluate(
    // Enable the rule that touch targets must be at least 24 pixels, which is off by default.
    `axe.run({ resultTypes: ['violations'], rules: { 'target-size': { enabled: true } } }).then(({ violations }) => violations)`,
  );
  return violations.flatMap(({ id, nodes }) =>
    nodes.map(({ html, failureSummary }) => `${id}: ${html.slice(0, 160)}: ${failureSummary}`),
  );
}

/** Returns by how many pixels the page is wider than the viewport. */
export function measureHorizontalOverflow(page: Page): Promise<number> {
  return page.evaluate(
    'document.documentElement.scrollWidth - document.documentElement.clientWidth',
  );
}
