/** Names the instances with TLS or a base path, which not every client learns, for `rollcall why`. */

import type { Instance } from '../client/index.js';
import { isRoutable } from '../common/catalog/routing.js';
import {
  describeMismatch,
  formatServiceUrl,
  getUrlParts,
  matchesAssumption,
  PLAIN_URL,
} from '../common/catalog/url-parts.js';
import { count } from '../common/format/units.js';
import { describeInstanceName } from './option-parsers.js';

/** Maximum number of different URLs to list. */
const LISTED_MAX = 10;

export function explainUrlParts(instances: readonly Instance[]): string[] {
  const groups = Map.groupBy(
    instances.filter((it) => isRoutable(it) && !matchesAssumption(it, PLAIN_URL)),
    (it) => formatServiceUrl(it.service, getUrlParts(it)),
  );
  return [...groups].slice(0, LISTED_MAX).map(([url, [first, ...others]]) => {
    const likeOthers = others.length === 0 ? '' : `, like ${count(others.length, 'other')}`;
    const lacking =
      getUrlParts(first!).basePath === '' ? 'DNS cannot' : "DNS and Consul's API cannot";
    return `${describeInstanceName(first!)} ${describeMismatch(first!, PLAIN_URL)}${likeOthers}. ${lacking} express that, and a proxy's template needs a section for ${url}.`;
  });
}
