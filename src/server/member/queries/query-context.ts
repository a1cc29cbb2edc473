/** The context in which read queries run, and the helpers that their handlers share. */

import type { Clock } from '../../../common/lib/environment.js';
import { PAGE_NODES_MAX } from '../../../common/model/limits.js';
import { stripNamespaceRoot, toClientPath } from '../../../common/model/namespace.js';
import type { Registrant } from '../../state/state-tables.js';
import type { InstanceCounts } from '../indexes/instance-counts.js';
import type { KeyOutageReader } from '../indexes/key-outages.js';
import type { OmittedInstances } from '../indexes/omitted-instances.js';
import type { RoutingIndex } from '../indexes/routing-index.js';
import type { PenaltyTable } from '../penalties/penalty-table.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import type { Query, QueryResult } from '../read-query-types.js';
import type { HealthReader, VersionReader } from './service-health.js';

/**
 * Context for point reads, which concern a single path and are cheap enough to batch. In a batch,
 * each read is authorized and answered independently.
 */
export interface PointReadContext extends Registrant {
  readonly authorizer: Pick<ReadAuthorizer, 'checkAccess'>;
  /** Root path of the client's namespace. */
  readonly root: string;
  readonly hidesSuspects?: boolean;
  /** Present for a client whose lists of names omit the instances that receive no traffic. */
  readonly omitted?: Pick<OmittedInstances, 'getService' | 'getOmission'> | undefined;
}

export interface QueryContext extends PointReadContext {
  readonly authorizer: Pick<ReadAuthorizer, 'checkAccess' | 'checkNamespaceAccess'>;
  readonly counts: Pick<InstanceCounts, 'getCounts' | 'advanceCount'>;
  readonly routing: Pick<RoutingIndex, 'weights' | 'explain'>;
  readonly keyOutages: KeyOutageReader;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly healthOf: HealthReader;
  readonly penalties: Pick<PenaltyTable, 'getCause'>;
  readonly versions: VersionReader;
}

export type QueryOfType<Type extends Query['type']> = Query & { readonly type: Type };

export function pageLimit(requestedLimit: number, max = PAGE_NODES_MAX): number {
  return requestedLimit > 0 && requestedLimit < max ? requestedLimit : max;
}

/**
 * Builds a denial response. `subject` is the unreadable path or a description of the missing
 * permission.
 */
export function deniedResponse(
  subject: string,
  { root }: Pick<PointReadContext, 'root'>,
): QueryResult {
  return { type: 'denied', subject: stripNamespaceRoot(root, subject) };
}

/** Returns the item with its path relative to the client's namespace. */
export function withRelativePath<Item extends { readonly path: string }>(item: Item): Item {
  const path = toClientPath(item.path);
  return path === item.path ? item : { ...item, path };
}
