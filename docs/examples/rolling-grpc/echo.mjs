/** The service of this example, with text for messages: what it sends is not the point. */
const text = {
  requestSerialize: (value) => Buffer.from(value),
  requestDeserialize: (bytes) => bytes.toString(),
  responseSerialize: (value) => Buffer.from(value),
  responseDeserialize: (bytes) => bytes.toString(),
};

export const ECHO = {
  echo: { path: '/example.Echo/Echo', requestStream: false, responseStream: false, ...text },
};
