/** Reads what Spring Cloud Zookeeper and Dubbo 3 store in `payload.metadata` of a Curator instance. */
import { validateProtocol } from './instance-address.js';
import { asObject, asString, parseObject, parseRecord } from './untrusted-json.js';

export interface PayloadFields {
  readonly protocol?: string | undefined;
  readonly weight?: number | undefined;
  readonly zone?: string | undefined;
  readonly tags: Readonly<Record<string, string>>;
  readonly isOutOfService: boolean;
}

/** The prefix of the keys in which Dubbo describes its services. They are not tags. */
const DUBBO_PREFIX = 'dubbo.';
const UTF8_ENCODER = new TextEncoder();

/** Returns undefined if the payload has no metadata. */
export function readPayload(payload: unknown): PayloadFields | undefined {
  const metadata = asObject(asObject(payload)?.metadata);
  if (metadata === undefined) return undefined;
  const { zone, weight, instance_status: status = '', ...others } = parseRecord(metadata, asString);
  const tags = Object.entries(others).filter(([name]) => !name.startsWith(DUBBO_PREFIX));
  return {
    protocol: parseDubboProtocol(others['dubbo.endpoints']),
    weight: parseUnsignedInteger(weight),
    zone,
    tags: Object.fromEntries(tags),
    // Spring's load balancer omits an instance that has any status but UP.
    isOutOfService: !/^(up|\s*)$/i.test(status),
  };
}

/** Parses a decimal number of at most 15 digits. Returns undefined for any other text. */
export function parseUnsignedInteger(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

/** Returns the first protocol in a value such as [{"port":20880,"protocol":"dubbo"}]. */
function parseDubboProtocol(endpoints: string | undefined): string | undefined {
  if (endpoints === undefined) return undefined;
  const list = parseObject(UTF8_ENCODER.encode(`{"list":${endpoints}}`))?.list;
  const protocol = Array.isArray(list) ? asString(asObject(list[0])?.protocol) : undefined;
  // Dubbo allows names that are no URL scheme, which would make the instance DOWN.
  return protocol && validateProtocol(protocol) === undefined ? protocol : undefined;
}
