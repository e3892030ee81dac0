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
      'A generic resource is reserved by a count of one or more; one reserved by name, or none of it, is refused. Docker takes both and ignores them.',
    here: /^400 .*(?:reserved by name|generic\.gpu)/,
    cases: ['service create: resources generic named', 'service create: resources generic zero'],
  },
  {
    reason:
      'A spread preference must name a label of nodes or engines. Docker takes any text and spreads over nothing.',
    here: /^400 .*cannot be spread over/,
    cases: ['service create: pref bogus'],
  },
  {
    reason:
      'A mount that no node can make is refused when the service is created. Docker takes it, and every task fails.',
    here: /^400 .*task\.container\.mounts\[0\]/,
    cases: [
      'service create: mount {"Type":"bind","Source":"rel","Target":"/x"}',
      'service create: mount {"Type":"bind","Source":"/a","Target":"rel"}',
      'service create: mount {"Type":"bind","Target":"/x"}',
      'service create: mount {"Type":"tmpfs","Source":"a","Target":"/x"}',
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
    reason: 'A port is from 1 to 65535. Docker takes any number and publishes nothing.',
    here: /^400 .*(?:targetPort|publishedPort): expected a whole number/,
    cases: [
      'service create: endpoint {"Ports":[{"TargetPort":0,"PublishedPort":80}]}',
      'service create: endpoint {"Ports":[{"TargetPort":99999}]}',
      'service create: endpoint {"Ports":[{"TargetPort":80,"PublishedPort":99999}]}',
    ],
  },
  {
    reason:
      'What contradicts itself or names nothing is refused, with the field and what it may be: unknown constraint keys, tests of health checks and rollbacks of rollbacks, a limit of replicas a node for global services, a network listed twice, negative times and counts, configs for Windows alone. Docker takes these and ignores them, or every task fails.',
    here: /^400 .*(?:unknown key|healthCheck\.test|rollback\.failureAction|maxReplicasPerNode|listed twice|stopGraceMs|limits\.pids|Runtime target)/,
    cases: [],
  },
  {
    reason:
      'Constraints have more operators than `==` and `!=`, so some expressions that Docker cannot read mean something, or are refused for another reason.',
    here: /^400 .*constraint '.*': /,
    cases: ['service create: constraints ["node.labels.a>=b"]'],
  },
  {
    reason: 'A label needs a key.',
    here: /^400 .*a label needs a key/,
    cases: ['service create: labels'],
  },
  {
    reason: 'A placeholder that does not exist is refused with those that do.',
    here: /^400 .*unknown placeholder field '\.?Bogus'; valid placeholders are/,
    cases: ['service create: template bad'],
  },
  {
    reason: 'A template driver that does not exist is refused. Docker takes it, and every task fails.',
    here: /^400 .*template driver bogus is not known/,
    cases: ['secrets templating bogus', 'configs templating bogus'],
  },
  {
    reason: 'Messages, statuses and checks are those of API 1.50, whatever version the client speaks.',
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
