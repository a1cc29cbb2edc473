/**
 * Runs the benchmark rounds. Each system is started fresh for each workload of each round and runs
 * alone on the machine. The order of the systems alternates between rounds, so that drift in
 * machine performance affects all equally. A workload with `isCold` gets a fresh system per
 * measurement, because one would warm up the next.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describeProfile, readProfile } from './profile.mjs';
import { BASELINE, PEERS, startSystem } from './systems/index.mjs';
import { metered } from './usage.mjs';

/** Returns one sample per case, system and round: `{ workload, case, system, values, … }`. */
export async function runRounds(options, { progress, print }) {
  const samples = [];
  const workloads = options.workloads.filter(({ name, describeMissing }) => {
    const reason = describeMissing?.();
    if (reason !== undefined) progress(`${name}: skipped: ${reason}`);
    return reason === undefined;
  });
  for (let round = 0; round < options.rounds; round++) {
    for (const workload of workloads) {
      if (round >= workload.roundsMax) continue;
      for (const name of selectSystems(workload, options, round)) {
        progress(`round ${round + 1} of ${options.rounds}: ${workload.name}, ${name}`);
        const allCases = selectCases({ name, workload, options });
        for (const cases of workload.isCold ? groupByMeasurement(allCases) : [allCases])
          samples.push(
            ...(await runSystem({ name, workload, cases, round, options, progress, print })),
          );
      }
    }
  }
  return samples;
}

/** Groups the cases that report figures of the same measurement (see `sharedCases`). */
function groupByMeasurement(cases) {
  const groups = new Map();
  for (const benchCase of cases) {
    const key = benchCase.measure ?? benchCase;
    groups.set(key, [...(groups.get(key) ?? []), benchCase]);
  }
  return [...groups.values()];
}

function selectSystems({ systems }, { beside, baseline }, round) {
  const selected = systems.filter((name, i) => i === 0 || beside.includes(name));
  if (baseline !== undefined && selected.includes('rollcall')) selected.push(BASELINE);
  return round % 2 === 0 ? selected : selected.reverse();
}

async function runSystem({ name, workload, cases, round, options, progress, print }) {
  if (cases.length === 0) return [];
  const profile = profileFor({ name, workload, round, options });
  let samples = [];
  let system;
  try {
    const { dir, apart, baseline } = options;
    const { listeners, memberCount, memoryBytes, preload } = workload;
    const [{ isSecured }] = cases;
    system = await startSystem(name, {
      dir,
      profile,
      apart,
      baseline,
      listeners,
      memberCount,
      memoryBytes,
      preload,
      isSecured,
    });
    await workload.prepare?.(system);
    for (const i of cases.keys()) {
      samples.push(
        await runCase({ name, system, cases, caseId: i, workload, round, options, progress }),
      );
    }
  } catch (error) {
    progress(`  ${name} failed to start: ${error.message}`);
    samples = cases.map((benchCase) =>
      failedSample(sampleHead({ benchCase, workload, name, round }), error),
    );
  } finally {
    await system?.stop();
  }
  if (profile !== undefined) printProfiles(samples, profile, print);
  return samples;
}

/** Prints the leader's CPU profile for each case, limited to the measured interval. */
function printProfiles(samples, { dir, prefix }, print) {
  for (const [i, { workload, case: label, span, costs }] of samples.entries()) {
    // Cases that share a measurement also share its profile.
    if (span === samples[i - 1]?.span) continue;
    const leader = costs.find(({ isLeader }) => isLeader)?.name;
    const file = join(dir, `${prefix}-${leader}.cpuprofile`);
    if (leader === undefined || !existsSync(file)) continue;
    print(`\n${workload}, ${label}: ${leader}\n${describeProfile(readProfile(file), span)}`);
  }
}

/**
 * Returns the workload's cases for a system. A case may support fewer systems than its workload.
 */
function selectCases({ name, workload, options }) {
  const product = name === BASELINE ? 'rollcall' : name;
  return workload
    .cases(options.settings)
    .filter(({ systems }) => systems === undefined || systems.includes(product))
    .filter(({ label }) => options.case?.some((text) => label.includes(text)) ?? true);
}

/** Returns where to write CPU profiles. Only Rollcall writes them. */
function profileFor({ name, workload, round, options }) {
  if (options.profile === undefined || PEERS.includes(name)) return undefined;
  return { dir: options.profile, prefix: `${workload.name}-${name}-${round + 1}` };
}

function sampleHead({ benchCase, workload, name, round }) {
  const { label, unit, better, goal } = benchCase;
  return { workload: workload.name, case: label, unit, better, goal, system: name, round };
}

/** Returns the sample for a failed case. The failure is reported, and the run continues. */
function failedSample(head, error) {
  return { ...head, values: [], details: {}, costs: [], notes: [`failed: ${error.message}`] };
}

async function runCase({ name, system, cases, caseId, workload, round, options, progress }) {
  const benchCase = cases[caseId];
  const { label, unit } = benchCase;
  const head = sampleHead({ benchCase, workload, name, round });
  const measure = (work) => metered(() => system.members, work);
  const context = { system, settings: options.settings, cases, caseId, progress, metered: measure };
  try {
    const { value, values = [value], ...result } = await benchCase.run(context);
    progress(
      `  ${label}: ${values.map((sampleValue) => Number(sampleValue.toPrecision(4))).join(', ')} ${unit}`,
    );
    // Notes, such as lost sessions, are printed at once: a run that is cut short prints no tables.
    for (const note of result.notes ?? []) progress(`    ${note}`);
    const leader = await system.leader();
    const costs = result.costs.map((cost) => ({ ...cost, isLeader: cost.name === leader.name }));
    return { notes: [], details: {}, ...result, ...head, values, costs };
  } catch (error) {
    progress(`  ${label}: failed: ${error.message}`);
    return failedSample(head, error);
  }
}
