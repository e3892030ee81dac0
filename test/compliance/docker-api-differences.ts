/**
 * The intended differences between swarmd's responses and the recorded ones of Docker's managers.
 *
 * Invariant: the manual's page on Docker compatibility gives every reason verbatim; a test compares the two.
 */

export interface Difference {
  readonly reason: string;
  /** swarmd's status and message, as `400 text`. */
  readonly here: RegExp;
  /** Names of the recorded cases. Those that only read an object whose creation is not recorded need no entry. */
  readonly cases: readonly string[];
}

export const differences: readonly Difference[] = [
  {
    reason:
      'An invalid mount is rejected when the service is created. Docker accepts it, and every task fails.',
    here: /^400 .*task\.container\.mounts\[0\]/,
    cases: [
      'service create: mount {"Type":"bind","Source":"rel","Target":"/x"}',
      'service create: mount {"Type":"bind","Source":"/a","Target":"rel"}',
      'service create: mount {"Type":"bind","Target":"/x"}',
      'service create: mount {"Source":"a","Target":"/x"}',
      'service create: mount {"Type":"volume","Source":"v","Target":""}',
      'service create: mount {"Type":"volume","Source":"v","Target":"/x"}',
      'service create: mount {"Type":"volume","Source":"v","Target":"/x","BindOptions":{}}',
    ],
  },
  {
    reason: 'Mounts of type npipe (Windows) and cluster (CSI volumes) are not supported.',
    here: /^400 mounts of type (?:npipe|cluster) are not supported/,
    cases: [
      'service create: mount {"Type":"npipe","Source":"a","Target":"/x"}',
      'service create: mount {"Type":"cluster","Source":"a","Target":"/x"}',
    ],
  },
  {
    reason: 'A port must be from 1 to 65535. Docker accepts any number and publishes nothing.',
    here: /^400 .*(?:targetPort|publishedPort): expected a whole number/,
    cases: [
      'service create: endpoint {"Ports":[{"TargetPort":0,"PublishedPort":80}]}',
      'service create: endpoint {"Ports":[{"TargetPort":99999}]}',
      'service create: endpoint {"Ports":[{"TargetPort":80,"PublishedPort":99999}]}',
    ],
  },
  {
    reason:
      'Contradictory or meaningless settings are rejected with the field and its valid values: unknown constraint keys, invalid health check tests, a network listed twice, negative durations, and Windows-only configs. Docker ignores them, or every task fails.',
    here: /^400 .*(?:unknown key|healthCheck\.test|listed twice|stopGraceMs|Runtime target)/,
    cases: [],
  },
  {
    reason:
      'Constraints have more operators than `==` and `!=`, so some expressions that Docker cannot parse are valid, or are rejected for another reason.',
    here: /^400 .*constraint '.*': /,
    cases: ['service create: constraints ["node.labels.a>=b"]'],
  },
  {
    reason: 'A label needs a key.',
    here: /^400 .*a label needs a key/,
    cases: ['service create: labels'],
  },
  {
    reason: 'An unknown template placeholder is rejected with a list of the valid ones.',
    here: /^400 .*unknown placeholder field '\.?Bogus'; valid placeholders are/,
    cases: ['service create: template bad'],
  },
  {
    reason: 'An unknown template driver is rejected. Docker accepts it, and every task fails.',
    here: /^400 .*template driver bogus is not known/,
    cases: ['secrets templating bogus', 'configs templating bogus'],
  },
  {
    reason: 'Messages, statuses and validation are those of API 1.50, whichever version the client requests.',
    here: /^400 (?:invalid JSON: |invalid filter|invalid Role|mismatched Runtime|unsupported Content-Type|mounts of type)/,
    cases: [
      'service create: broken json',
      'service create: wrong type',
      'service create: replicas negative',
      'service create: restart {"MaxAttempts":-1}',
      'services: filter not json',
      'tasks: filter string value',
      'nodes: bogus filter',
      'secrets: filter string value',
      'secrets bad base64',
      'configs: filter not json',
      'configs bad base64',
      'networks: bogus filter',
      'networks: filter not json',
      'node update no body',
      'POST no content type',
      'POST text',
    ],
  },
];
