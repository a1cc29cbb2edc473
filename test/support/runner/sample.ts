/** Lets every CI run take a few cases of the suites that are too long for it. */
import { freshSeed } from '../../tiers.mjs';

/** True if `.ci/run` has asked for a sample. */
export const isSampled = process.env.ROLLCALL_TEST_SAMPLE !== undefined;

/** Returns all cases, or in a sampled run `count` evenly spaced ones that the commit selects. */
export function sample<Case>(cases: readonly Case[], count: number): readonly Case[] {
  if (!isSampled) return cases;
  const [offset, stride] = [freshSeed(), Math.floor(cases.length / count)];
  return Array.from({ length: count }, (_, i) => cases[(offset + i * stride) % cases.length]!);
}
