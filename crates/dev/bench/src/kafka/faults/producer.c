// A librdkafka producer at its defaults, which include acks=all. It has the input, the output and
// the first three arguments of Clients.java.

#include <librdkafka/rdkafka.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

// It sends a request for each partition, which a broker handles in turn. At a higher rate, they
// would queue up on a slow machine even without a fault.
constexpr int TICK_MS = 1000;
constexpr int DRAIN_MS = 35000;

static long long now() {
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    return time.tv_sec * 1000LL + time.tv_nsec / 1000000;
}

static void log_event(const char *event, const char *record, int length) {
    printf("%lld %s %.*s\n", now(), event, length, record);
}

static void delivered(rd_kafka_t *, const rd_kafka_message_t *message, void *) {
    if (message->err) fprintf(stderr, "%s\n", rd_kafka_err2str(message->err));
    else log_event("acked", message->payload, message->len);
}

int main(int count, char **arguments) {
    char error[512], record[64], input;
    rd_kafka_conf_t *config = rd_kafka_conf_new();
    rd_kafka_conf_set_dr_msg_cb(config, delivered);
    rd_kafka_t *producer = nullptr;
    if (!rd_kafka_conf_set(config, "bootstrap.servers", arguments[1], error, sizeof error))
        producer = rd_kafka_new(RD_KAFKA_PRODUCER, config, error, sizeof error);
    if (!producer) {
        fprintf(stderr, "%s\n", error);
        return 1;
    }
    rd_kafka_topic_t *topic = rd_kafka_topic_new(producer, arguments[2], nullptr);
    for (bool is_idle = false;;) {
        long long tick = (now() / TICK_MS + 1) * TICK_MS;
        for (long long left; (left = tick - now()) > 0;) rd_kafka_poll(producer, left);
        if (poll(&(struct pollfd){STDIN_FILENO, POLLIN}, 1, 0) > 0) {
            if (read(STDIN_FILENO, &input, 1) <= 0) break;
            is_idle = !is_idle;
        }
        for (int partition = 0; !is_idle && partition < atoi(arguments[3]); partition++) {
            int length = snprintf(record, sizeof record, "librdkafka %d %lld", partition, tick);
            log_event("sent", record, length);
            if (rd_kafka_produce(topic, partition, RD_KAFKA_MSG_F_COPY, record, length, nullptr, 0, nullptr))
                fprintf(stderr, "%s\n", rd_kafka_err2str(rd_kafka_last_error()));
        }
        fflush(stdout);
    }
    rd_kafka_flush(producer, DRAIN_MS);
    fflush(stdout);
    // Exit handlers could race with librdkafka's threads.
    _exit(0);
}
