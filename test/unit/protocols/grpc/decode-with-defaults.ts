/**
 * Decodes a protobuf message to a plain object that includes every field, even those left at their
 * default.
 */
import type { Messages } from '../../../../src/common/gen/index.js';
import { codec, schema } from '../../../../src/common/rpc/service-definitions.js';

export function decodeWithDefaults(name: keyof Messages, bytes: Buffer): object {
  const type = schema().root.lookupType(`rollcall.v1.${name}`);
  const options = { defaults: true, oneofs: true, longs: Number, bytes: Array };
  return type.toObject(codec(name).decode(bytes) as never, options);
}
