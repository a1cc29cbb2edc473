/** Tests that a real member reports overload in its log, its metrics and `rollcall doctor`. */
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { OVERLOADABLE, overloadMember } from '../../support/fault-injection/overload.js';
import { Processes } from '../../support/system/processes.js';

/** This timeout only detects hangs. */
const TIMEOUT_MS = 120_000;

test('an overloaded member reports the overload and the postponed expiry, and then recovers', async () => {
  // A single member stays the leader however slow the machine is.
  const cluster = await ProcessCluster.start({
    members: 1,
    logLevel: 'info',
    launch: OVERLOADABLE,
  });
  const member = cluster.member('r1');
  const processes = new Processes();
  processes.endpoints = cluster.endpoints;
  onTestFinished(() => processes.stopAll());
  const readMetric = async (name: string) => {
    const text = await (await fetch(`http://${member.httpAddress}/metrics`)).text();
    return Number(new RegExp(`^rollcall_${name} (.+)$`, 'm').exec(text)?.[1]);
  };
  const waitForGauge = (value: number) =>
    until(
      async () => (await readMetric('overloaded')) === value,
      `the gauge to be ${value}`,
      TIMEOUT_MS,
    );
  const waitForLog = (text: string) => until(() => member.log.includes(text), text, TIMEOUT_MS);
  const waitForDoctor = (isOverloaded: boolean) => {
    const check = async () => {
      const { out } = await processes.run('doctor');
      const isDiagnosed = /^1 member diagnosed/m.test(out);
      return isDiagnosed && out.includes('r1: it has been overloaded for') === isOverloaded;
    };
    return until(check, `doctor to report ${isOverloaded ? 'an' : 'no'} overload`, TIMEOUT_MS);
  };
  await waitForLog('"msg":"leader changed"');
  await waitForGauge(0);
  const postponedBefore = await readMetric('expiry_postponed_seconds_total');

  const endOverload = overloadMember(cluster, 'r1');
  await waitForGauge(1);
  await waitForLog('"event":"overload.started"');
  await waitForLog('"event":"expiry.postponed"');
  await waitForDoctor(true);
  expect(await readMetric('expiry_postponed_seconds_total')).toBeGreaterThan(postponedBefore);

  // `overload.ended` needs 30 seconds without overload, which a busy machine may never provide.
  endOverload();
  await waitForGauge(0);
  await waitForDoctor(false);
}, 300_000);
