/** All fuzz targets, one for each parser of untrusted bytes. */
import type { Target } from '../target.js';
import { DISK_CACHE } from './disk-cache.js';
import { DISKS } from './disks.js';
import { DNS } from './dns.js';
import { FORMATS } from './formats.js';
import { LEVEL } from './level.js';
import { REQUESTS } from './requests.js';
import { STATE } from './state.js';
import { TEXTS } from './texts.js';
import { ZOOKEEPER } from './zookeeper.js';

export const TARGETS: readonly Target[] = [
  ...FORMATS,
  ...REQUESTS,
  ...STATE,
  ...DISKS,
  ...LEVEL,
  ...TEXTS,
  ...DISK_CACHE,
  ...ZOOKEEPER,
  ...DNS,
];
