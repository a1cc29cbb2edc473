/**
 * Soak test of the release artifacts, described in docs/internals/verification.md. It writes its
 * curves and counts to .test-results/soak.json. ROLLCALL_SOAK_MINUTES shortens a trial run.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { checkSeaPrerequisites } from '../../../scripts/release/one-file.mjs';
import { describeMissingSystemdSupport } from '../../support/clusters/systemd-host.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';
import { MINUTE_MS } from '../../support/system/tools.js';
import { RESULTS_DIR } from '../../tiers.mjs';
import { Deployment, HOSTS, retry } from './deployment.js';
import { deploy, type Soak } from './deploys.js';
import { expectRecovery, FAULTS } from './faults.js';
import { findGrowth, type Sample, sampleResources } from './resources.js';
import { Traffic } from './traffic.js';

const FULL_MINUTES = 90;
const MINUTES = Number(process.env.ROLLCALL_SOAK_MINUTES ?? FULL_MINUTES);
const TOOLS = ['python3', 'curl', 'go', 'javac'];

function saveResult(name: string, text: string): void {
  mkdirSync(RESULTS_DIR, { recursive: true });
  writeFileSync(join(RESULTS_DIR, name), text);
}

async function startSoak(): Promise<Soak> {
  const deployment = new Deployment();
  await deployment.boot();
  for (const host of HOSTS) {
    await deployment.start({ service: 'web', host, tags: { version: '1' } });
    await deployment.start({ service: 'api', host });
  }
  await deployment.start({ service: 'db', host: 'host1', tags: { role: 'primary' } });
  await deployment.cli('services set web --require-rollout');
  const traffic = new Traffic(deployment);
  await traffic.start();
  await expectRecovery({ deployment, traffic });
  return { deployment, traffic };
}

/** Injects one fault per minute. Returns the resource use after each. */
async function runFaults(soak: Soak): Promise<Sample[]> {
  const { counts, violations } = soak.traffic;
  const [faults, startedMs] = [Object.entries(FAULTS), performance.now()];
  const samples: Sample[] = [];
  for (let minute = 0; minute < MINUTES; minute++) {
    const [name, { disrupts = [], inject }] = faults[minute % faults.length]!;
    const earlierViolations = violations.length;
    await soak.traffic.disrupt(disrupts, async () => {
      await inject(soak, minute % 2 === 0 ? 'host2' : 'host3');
      await expectRecovery(soak);
    });
    soak.traffic.count(`faults: ${name}`);
    await sleep(Math.max(0, startedMs + (minute + 1) * MINUTE_MS - performance.now()));
    if (violations.length > earlierViolations) violations.push(`after this fault: ${name}`);
    samples.push(await retry(() => sampleResources(soak.deployment)));
    saveResult('soak.json', JSON.stringify({ counts, violations, samples }, undefined, 2));
  }
  return samples;
}

test('the release keeps its invariants, and its resource use levels off, under deploys and faults', {
  timeout: (2 * MINUTES + 20) * MINUTE_MS,
}, async (context) => {
  const missingTool = TOOLS.find((command) => !hasCommand(command));
  skipIfMissing(context, missingTool ?? describeMissingSystemdSupport() ?? checkSeaPrerequisites());
  const soak = await startSoak();
  context.onTestFinished(async () => {
    for (const host of HOSTS) {
      const journal = await soak.deployment.site.run(host, 'journalctl | tail -c 900000');
      saveResult(`soak-${host}.log`, journal);
    }
  });
  let isOver = false;
  const runDeploys = async () => {
    for (let version = 2; !isOver; version++) await deploy(soak, version);
  };
  const faults = runFaults(soak).finally(() => (isOver = true));
  const [samples] = await Promise.all([faults, runDeploys()]);
  await soak.traffic.verifyWrites();

  expect(soak.traffic.violations.slice(0, 50)).toEqual([]);
  expect(soak.traffic.counts['good versions done']).toBeGreaterThan(0);
  context.skip(MINUTES < FULL_MINUTES, 'a shortened soak cannot show that resource use levels off');
  expect(findGrowth(samples)).toEqual([]);
});
