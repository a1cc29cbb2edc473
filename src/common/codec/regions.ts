/** The checkpoint rows and command fields of regions (`model/regions.ts`). */
import { parseEndpoint } from '../lib/net/address.js';
import { HOSTS_SERVICE } from '../model/host-checks.js';
import { validateName } from '../model/path.js';
import {
  type Copy,
  IMPORT_STATES,
  type ImportUpdate,
  LINK_ENDPOINTS_MAX,
  LINK_SERVICES_MAX,
  type RegionLink,
  type ServiceImport,
  validateRegionName,
} from '../model/regions.js';
import {
  COUNT,
  data,
  type Field,
  NAME,
  oneOf,
  TEXT,
  validateText,
} from './command-field-codecs.js';
import { PROTOCOL_DATA } from './instance-extension.js';
import { listOf, optional, structCodec } from './struct-codec.js';

export interface RegionNameRow {
  readonly table: 'regionName';
  readonly region: string;
}

export interface RegionLinkRow extends Omit<RegionLink, 'imports'> {
  readonly table: 'regionLink';
  readonly root: string;
}

export interface ImportRow extends ServiceImport {
  readonly table: 'import';
  readonly root: string;
  readonly region: string;
}

export const REGION: Field<string> = { ...TEXT, validate: validateRegionName };

function distinctTexts(
  countMax: number,
  validate: (text: string) => string | undefined,
): Field<readonly string[]> {
  return {
    ...listOf(TEXT, 1, countMax),
    validate: (texts, name) => {
      if (texts.length === 0 || texts.length > countMax)
        return `${name}: give 1 to ${countMax}, got ${texts.length}`;
      const error = texts.map((text) => validateText('one', text) ?? validate(text)).find(Boolean);
      if (error !== undefined) return `${name}: ${error}`;
      const repeated = texts.find((text, i) => texts.indexOf(text) < i);
      return repeated && `${name}: give "${repeated}" only once`;
    },
  };
}

export const LINK_ENDPOINTS = distinctTexts(LINK_ENDPOINTS_MAX, (endpoint) =>
  parseEndpoint(endpoint) ? undefined : `expected HOST:PORT, got "${endpoint}"`,
);

export const LINK_SERVICES = distinctTexts(LINK_SERVICES_MAX, (service) =>
  service === HOSTS_SERVICE || service.includes('*')
    ? `"${service}" cannot be imported: name each service`
    : validateName(service),
);

const STATUS = {
  state: oneOf(...IMPORT_STATES),
  unconfirmedSince: COUNT,
  error: TEXT,
  clusterEpoch: TEXT,
  revision: COUNT,
};

const COPY = structCodec<Copy>({
  id: NAME,
  data: data(),
  protocolData: PROTOCOL_DATA,
  primary: optional(oneOf('current', 'standby', 'superseded')),
});

export const IMPORT_UPDATES = listOf(
  structCodec<ImportUpdate>({
    service: NAME,
    ...STATUS,
    removedIds: listOf(NAME),
    written: listOf(COPY),
  }),
);

type ImportKey = 'root' | 'region' | 'service';

/** The key and value codecs of each table. */
export const REGION_ROW_CODECS = {
  regionName: [
    { write: () => {}, read: () => ({}) },
    structCodec<Omit<RegionNameRow, 'table'>>({ region: REGION }),
  ],
  regionLink: [
    structCodec<Pick<RegionLinkRow, 'root' | 'region'>>({ root: TEXT, region: REGION }),
    structCodec<Omit<RegionLinkRow, 'table' | 'root' | 'region'>>({
      endpoints: LINK_ENDPOINTS,
      clusterId: TEXT,
      revision: COUNT,
    }),
  ],
  import: [
    structCodec<Pick<ImportRow, ImportKey>>({ root: TEXT, region: REGION, service: NAME }),
    structCodec<Omit<ImportRow, 'table' | ImportKey>>({
      ...STATUS,
      copies: COUNT,
      selectedSince: COUNT,
    }),
  ],
} as const;
