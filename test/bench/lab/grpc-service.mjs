/** The one method of the lab's gRPC servers, with text for messages: what is sent is not the point. */
const text = {
  requestSerialize: (value) => Buffer.from(value),
  requestDeserialize: (bytes) => bytes.toString(),
  responseSerialize: (value) => Buffer.from(value),
  responseDeserialize: (bytes) => bytes.toString(),
};

export const LAB = {
  ask: { path: '/lab.Lab/Ask', requestStream: false, responseStream: false, ...text },
};
