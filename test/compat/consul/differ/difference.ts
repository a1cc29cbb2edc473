/**
 * The description of a known difference between Consul and Rollcall. The tables in
 * docs/compatibility/consul.md are generated from lists of them.
 */
import type { Request, Response } from './request.js';

/** A field in which the responses differ. Indexes are steps (see `Response`). */
export interface Mismatch {
  /** The path of the field, such as "body.0.Key". */
  readonly field: string;
  /** The segments of `field`, which may themselves contain dots. */
  readonly segments: readonly string[];
  readonly expected: unknown;
  readonly found: unknown;
  readonly request: Request;
  readonly consulResponse: Response;
  readonly rollcallResponse: Response;
  /** The requests since the servers were reset, including this one. */
  readonly history: readonly Request[];
}

export interface DifferenceRow {
  readonly topic: string;
  readonly consul: string;
  readonly rollcall: string;
}

export interface Difference extends DifferenceRow {
  /** Requests to empty servers, of which the last one shows the difference. */
  readonly example: readonly Request[];
  /** Recognizes the difference as narrowly as possible. Omitted if no workload causes it. */
  readonly covers?: (mismatch: Mismatch) => boolean;
}

export function formatDifferences(differences: readonly DifferenceRow[]): string {
  const rows = differences.map(
    ({ topic, consul, rollcall }) => `| ${topic} | ${consul} | ${rollcall} |`,
  );
  return ['| Topic | Consul | Rollcall |', '|---|---|---|', ...rows].join('\n');
}
