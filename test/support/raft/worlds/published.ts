/**
 * The model configurations and their search bounds. `node test/tools/model-check.mjs` checks all of
 * them, and the tests check the small ones.
 */
import { type Bounds, NO_BUDGET } from './world.js';

const ONE_TERM_BOUNDS: Omit<Bounds, 'name'> = {
  ...NO_BUDGET,
  campaigners: 'abc',
  slowDisks: 'none',
  terms: 1,
  campaign: 1,
};
const TWO_CANDIDATES_BOUNDS: Omit<Bounds, 'name'> = {
  ...NO_BUDGET,
  campaigners: 'ac',
  slowDisks: 'none',
  terms: 2,
  campaign: 2,
};

export const WORLDS: readonly Bounds[] = [
  { ...TWO_CANDIDATES_BOUNDS, name: 'two terms' },
  { ...ONE_TERM_BOUNDS, name: 'slow leader', slowDisks: 'leader', propose: 1 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'slow leaders', slowDisks: 'leader' },
  { ...TWO_CANDIDATES_BOUNDS, name: 'an expired lease', expireLease: 1 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'a leader lost', loseLeader: 1 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'a crash', crash: 1 },
  { ...ONE_TERM_BOUNDS, name: 'a crash on slow disks', slowDisks: 'all', campaign: 2, crash: 1 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'three terms', terms: 3, campaign: 3 },
  {
    ...TWO_CANDIDATES_BOUNDS,
    name: 'three terms and slow followers',
    terms: 3,
    campaign: 3,
    slowDisks: 'third-term followers',
    depth: 26,
  },
  {
    ...TWO_CANDIDATES_BOUNDS,
    name: 'two terms and an entry',
    campaigners: 'abc',
    propose: 1,
    depth: 22,
  },
  { ...ONE_TERM_BOUNDS, name: 'two entries', propose: 2, depth: 17 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'one is removed', campaigners: 'bc', change: 1 },
  {
    ...ONE_TERM_BOUNDS,
    name: 'a removal is kept',
    campaigners: 'a',
    change: 1,
    checkpoint: 1,
    crash: 1,
  },
  {
    ...TWO_CANDIDATES_BOUNDS,
    name: 'one joins',
    campaigners: 'abc',
    change: 1,
    crash: 1,
    joins: true,
    depth: 24,
  },
  { ...TWO_CANDIDATES_BOUNDS, name: 'two are removed', campaigners: 'ac', change: 2 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'slow disks', slowDisks: 'all', depth: 20 },
  { ...TWO_CANDIDATES_BOUNDS, name: 'a read', read: 1, depth: 18 },
  {
    ...ONE_TERM_BOUNDS,
    name: 'a read and an entry',
    campaigners: 'a',
    propose: 1,
    read: 1,
    depth: 16,
  },
];
