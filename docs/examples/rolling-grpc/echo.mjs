/**
 * The gRPC echo service of this example. It uses plain text messages, because the payload is
 * irrelevant here.
 */
const textCodec = {
  requestSerialize: (value) => Buffer.from(value),
  requestDeserialize: (bytes) => bytes.toString(),
  responseSerialize: (value) => Buffer.from(value),
  responseDeserialize: (bytes) => bytes.toString(),
};

export const ECHO = {
  echo: { path: '/example.Echo/Echo', requestStream: false, responseStream: false, ...textCodec },
};
