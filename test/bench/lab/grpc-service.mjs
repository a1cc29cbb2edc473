/**
 * Definition of the lab's only gRPC method. Messages are plain text, because their content does not
 * matter.
 */
const textCodec = {
  requestSerialize: (value) => Buffer.from(value),
  requestDeserialize: (bytes) => bytes.toString(),
  responseSerialize: (value) => Buffer.from(value),
  responseDeserialize: (bytes) => bytes.toString(),
};

export const LAB = {
  request: { path: '/lab.Lab/Request', requestStream: false, responseStream: false, ...textCodec },
};
