/**
 * The settings fields whose values are JSON: the old version of a split, and the
 * record of a rollout. Any client with `operate` can write them, so decoding checks their shape,
 * and returns undefined for a malformed value. Pure.
 */
import {
  type Baseline,
  type CallSummary,
  type FailureCounts,
  ROLLOUT_STATES,
  type Rollout,
  type RolloutLimits,
  type RolloutWait,
  WAIT_CAUSES,
} from '../model/rollout.js';
import type { Split } from '../model/split.js';

export const ROLLOUT_FIELD = 'rollout';
/** The earlier number of active instances, while fewer than half remain and others are idle. */
export const SHORTAGE_FIELD = 'versions.shortage';
/** The approved version as TAG=VALUE. All others receive no traffic until their rollout. */
export const REQUIRE_ROLLOUT_FIELD = 'requireRollout';

type Check = (value: unknown) => boolean;

const isText: Check = (value) => typeof value === 'string';
const isFlag: Check = (value) => typeof value === 'boolean';
const isTag: Check = (value) => isText(value) && /^[^=]+$/.test(value as string);
const isAmount: Check = (value) => Number.isFinite(value) && (value as number) >= 0;
const isLimit: Check = (value) => value === 'off' || isAmount(value);
const isWeight: Check = (value) => isAmount(value) && isPercentage(String(value));

export function isPercentage(text: string): boolean {
  return /^\d{1,3}(\.\d{1,2})?$/.test(text) && Number(text) <= 100;
}

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function oneOf(choices: readonly unknown[]): Check {
  return (value) => choices.includes(value);
}

function listOf(check: Check, lengthMin = 0): Check {
  return (value) => Array.isArray(value) && value.length >= lengthMin && value.every(check);
}

function objectOf<T>(checks: Readonly<Record<keyof T, Check>>): Check {
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.keys(value).every((name) => Object.hasOwn(checks, name)) &&
    Object.entries<Check>(checks).every(([name, check]) => check(Reflect.get(value, name)));
}

function createDecoder<T>(check: Check): (text: string | undefined) => T | undefined {
  return (text) => {
    if (text === undefined) return undefined;
    try {
      const value = JSON.parse(text);
      return check(value) ? value : undefined;
    } catch {
      return undefined;
    }
  };
}

const CALL_SUMMARY = {
  requests: isAmount,
  failures: isAmount,
  clientErrors: isAmount,
  medianMs: optional(isAmount),
  untimed: optional(isAmount),
};

const isFailureCounts = objectOf<FailureCounts>({ total: isAmount, unhealthy: isAmount });

export const decodeOldValues = createDecoder<readonly string[]>(listOf(isText));

export const decodeRollout = createDecoder<Rollout>(
  objectOf<Rollout>({
    split: objectOf<Split>({
      tag: isTag,
      value: isText,
      oldValues: listOf(isText, 1),
      weight: isWeight,
      seed: isText,
      round: optional(isAmount),
    }),
    state: oneOf(ROLLOUT_STATES),
    steps: listOf((step) => isWeight(step) && step !== 0, 1),
    everyMs: isAmount,
    progressDeadlineMs: isAmount,
    since: isAmount,
    oldCount: isAmount,
    counts: optional(objectOf({ old: isFailureCounts, new: isFailureCounts })),
    baseline: objectOf<Baseline>({
      shared: objectOf<CallSummary>(CALL_SUMMARY),
      byIdentity: listOf(objectOf({ ...CALL_SUMMARY, identityHash: isAmount })),
      identities: isAmount,
    }),
    limits: objectOf<RolloutLimits>({
      latencyRatio: isLimit,
      latencyIncreaseMs: isAmount,
      clientErrorPoints: isLimit,
      loadRatio: isLimit,
    }),
    requiresVerify: isFlag,
    verification: optional((value) => value === 'passed' || objectOf({ failure: isText })(value)),
    hasSteppedBack: optional(isFlag),
    wait: optional(
      objectOf<RolloutWait>({ cause: oneOf(WAIT_CAUSES), text: isText, isHeld: isFlag }),
    ),
    pendingUndo: optional(isText),
    reason: isText,
  }),
);
