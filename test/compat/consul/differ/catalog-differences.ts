import type { Difference } from './difference.js';
import { get } from './request.js';

export const OWN_SERVICE: Difference = {
  topic: 'The service `consul`',
  consul: 'The servers are listed under this name.',
  rollcall: 'Members are not listed.',
  example: [get('/v1/catalog/services')],
  covers: ({ field }) => /^body\.(Services\.)?consul\b/.test(field),
};
export const CATALOG_DIFFERENCES: readonly Difference[] = [OWN_SERVICE];
