/**
 * Minimized regression inputs for the decoders. Add each input that scripts/simulation/fuzz.ts
 * finds, with a comment on what is wrong with it.
 *
 * @module
 */

/** Pairs of a target name and a base64 input. */
export const foundInputs: readonly (readonly [target: string, input: string])[] = [
  // A watch response whose request id is above 2^53.
  [
    "client-message",
    "AAAAAAoAAAAAAAAAAgABADNx8uYVAAAACQAAAAAAAAAAAAAAAQACAAMAAAAAAAAABQAAAIIAAAAJAAAA" +
    "OgAAADEVAAAACQABAIYMsTEVAAAACQABAIYMsQ==",
  ],
  // Invalid base64 in a field that is declared as base64.
  ["transaction-json", "eyJ0aGVuIjpbeyJnZXQiOiI9Iiwia2V5RW5jb2RpbmciOiJiYXNlNjQifV19"],
  // The property `constructor`, which every object inherits.
  ["field-path", "Y29uc3RydWN0b3I="],
  // A segment whose header has a first index of 0.
  [
    "log-segment",
    "cmFmdC1sb2cBAAAAAkXc39pjriusraeaJl1DoO4w+AAAAAAAAAAAAAAAAAAAAAAAAAAAAAEAAAAAAAE=",
  ],
  // A certificate with a 15-byte IP address, which a CA might sign.
  [
    "peer-certificate",
    "MCIwIKMeMBwwGgYDVR0RBBMwEYcPAAECAwQFBgcICQoLDA0O",
  ],
];
