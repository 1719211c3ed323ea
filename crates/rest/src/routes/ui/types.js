// The fields of the REST responses that the UI uses. Only type checkers read this file.

/**
 * @typedef {object} Quorum The responding node's own state, from `GET /quorum`.
 * @property {string} clusterId
 * @property {string} incarnation
 * @property {number} nodeId
 * @property {string} state
 * @property {number | null} leaderId
 * @property {number} term
 * @property {number} commitIndex
 * @property {number} appliedIndex
 * @property {string[]} alarms
 * @property {{index: number, healthy: boolean, error?: string}} projection
 * @property {{sizeBytes: number, availableBytes: number}} [disk]
 */

/**
 * @typedef {object} Health The controller's verdict, from `GET /quorum/health`.
 * @property {number | null} controllerId
 * @property {boolean} fromController
 * @property {"HEALTHY" | "DEGRADED" | "UNAVAILABLE" | "UNKNOWN"} status
 * @property {number} voters
 * @property {number | null} failuresTolerated
 * @property {string[]} problems
 * @property {number} featureLevel
 * @property {Member[]} members
 */

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {boolean} isVoter
 * @property {string} state
 * @property {string | null} url
 * @property {number | null} lag
 * @property {string | null} version
 * @property {number | null} certificateExpiresAt
 */

/** @typedef {{quorum: Quorum, health: Health}} Status */

/** @typedef {{problems: {message: string, isCritical: boolean}[]}} BrokerHealth */

/**
 * @typedef {object} Counts
 * @property {number} offlinePartitions
 * @property {number} underMinIsrPartitions
 * @property {number} underReplicatedPartitions
 * @property {number} reassigningPartitions
 */

/**
 * @typedef {Counts & {topicName: string, numPartitions: number, replicationFactor: number}} Topic
 * @typedef {{totalTopics: number, totalPartitions: number, matchingTopics: number}} Totals
 * @typedef {Counts & Totals & {topics: Topic[]}} Summary
 */

/**
 * @typedef {object} Partition
 * @property {string} topicName
 * @property {number} partitionId
 * @property {string} state
 * @property {number | null} leaderId
 * @property {number[]} replicas
 * @property {number[]} isr
 * @property {number[]} [addingReplicas]
 * @property {number[]} [removingReplicas]
 * @property {number[]} [eligibleLeaderReplicas]
 */

/** @typedef {{partitions: Partition[], next: string | null}} PartitionList */

/**
 * @typedef {object} Load A broker in `GET /load`.
 * @property {number} id
 * @property {string | null} rack
 * @property {boolean} registered
 * @property {boolean} fenced
 * @property {boolean} cordoned
 * @property {number} replicas
 * @property {number} leaders
 * @property {number} preferredLeaders
 * @property {number} onlyCopies
 */

/**
 * @typedef {object} Registration A broker in `GET /brokers`.
 * @property {number} id
 * @property {string} address
 * @property {boolean} fenced
 * @property {boolean} [shuttingDown]
 * @property {number} registeredAt
 * @property {{name: string, host: string, port: number, securityProtocol?: string}[]} [listeners]
 */

/** @typedef {Load & Partial<Registration>} Broker */

/** @typedef {{name: string, value: string | null, source: string, sensitive: boolean}} Config */

/**
 * @typedef {object} RoleEvent A change of the node's role, term or controller.
 * @property {number} sequence
 * @property {number} timestamp
 * @property {number} term
 * @property {number | null} leaderId
 * @property {number} membershipIndex
 * @property {boolean} stopping
 */

/**
 * @typedef {{sequence: number, timestamp: number, kind: string, id: number, reason?: string}}
 *   HealthEvent
 */

export {};
