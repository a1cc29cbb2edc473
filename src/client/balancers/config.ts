/**
 * How one view balances, made whole: every number there, nothing left open. Made from the caller's options, the
 * service's settings and the defaults (`discovery/balancing-config.ts`). Types only.
 */
import type { Split } from '../../model/split.js';
import type {
  BalancerName,
  BreakerOptions,
  EjectionOptions,
  LimitOptions,
  RetryOptions,
} from '../api/balancing.js';

type Whole<Options> = { readonly [Name in keyof Options]-?: NonNullable<Options[Name]> };

export type EjectionTerms = Whole<EjectionOptions>;
/** `slowMs`: Infinity: no call is slow. */
export type BreakerTerms = Whole<BreakerOptions>;
export type LimitTerms = Whole<LimitOptions>;
export type RetryTerms = Whole<RetryOptions>;

/** What is undefined is off. */
export interface BalancingTerms {
  readonly policy: BalancerName;
  /** Empty: no instance is nearer than another. */
  readonly zone: string;
  readonly overprovisioning: number;
  readonly failover: 'place' | readonly string[] | undefined;
  readonly slowStartMs: number;
  readonly panicPercent: number;
  /** Of how many instances a caller makes use; 0: of all. */
  readonly subset: number;
  readonly split: Split | undefined;
  /** Infinity: not bounded. */
  readonly boundedLoad: number;
  readonly ejection: EjectionTerms | undefined;
  readonly breaker: BreakerTerms | undefined;
  /** Of the service as a whole. */
  readonly serviceBreaker: BreakerTerms | undefined;
  readonly limits: LimitTerms | undefined;
  readonly retry: RetryTerms | undefined;
}
