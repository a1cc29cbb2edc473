/**
 * Runs each kind of operation over far, slow and lossy links, with default settings. No live
 * instance or lock may be lost, and nothing may be sent twice. `-t 'a backup over 150 ms'` selects
 * one row.
 */
import { test } from 'vitest';
import { describeMissingLinkSupport, LINKS, ShapedNetwork } from '../../support/network/links.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { agent } from './agent.js';
import { backup, largeCatalog, largeValues } from './cli.js';
import { catchingUpMember, farLeader, joiningMember } from './members.js';
import { region } from './region.js';
import type { Scenario } from './scenario.js';
import { sdkReads, sdkWrites } from './sdk.js';

const SCENARIOS: readonly Scenario[] = [
  sdkWrites,
  sdkReads,
  agent,
  catchingUpMember,
  joiningMember,
  farLeader,
  region,
  backup,
  largeValues,
  largeCatalog,
];

const skipReason = describeMissingLinkSupport();

for (const scenario of SCENARIOS) {
  for (const link of LINKS) {
    test.concurrent(`${scenario.name} over ${link.name}`, { timeout: 480_000 }, async (context) => {
      skipIfMissing(context, skipReason);
      await scenario.run(await ShapedNetwork.create(link, context.onTestFinished));
    });
  }
}
