//! Opens the web UI in a real browser and compares what it shows with the REST API.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use dmq_harness::browser::{Browser, ENTER, ESCAPE, TAB};
use dmq_harness::local::{Quorum, QuorumOptions, READER_TOKEN, Rest, reader_account, wait_until};
use dmq_harness::terminal::save_picture;
use serde_json::{Value, json};

use crate::steps::{
    MARKUP, add_broker, assert_is_text_and_fits, cordon, follow, navigate, reassign,
    wait_for_first_rows, wait_for_rows, wait_for_text,
};

async fn focused(browser: &Browser) -> anyhow::Result<Value> {
    browser.value("document.activeElement.innerText").await
}

/// Compares the broker list, the topic list and the overview with the node, and ends on the
/// overview.
async fn assert_matches_rest(browser: &Browser, rest: &Rest) -> anyhow::Result<()> {
    let cluster = wait_until("a linearizable read succeeds", async || {
        let path = "/cluster?compact=true&consistency=linearizable";
        Ok(Some(rest.get(path).await?.json).filter(|cluster| cluster["topics"].is_array()))
    })
    .await?;
    for (list, field, column) in [
        ("topics", "numPartitions", 3),
        ("topics", "topicName", 1),
        ("brokers", "id", 1),
        ("brokers", "address", 5),
    ] {
        navigate(browser, &format!("view={list}")).await?;
        let cell = |row: &Value| row[field].to_string().replace('"', "");
        let expected = sorted(cluster[list].as_array().unwrap().iter().map(cell).collect());
        browser
            .wait(&format!("#{list} td:nth-child({column})"), |shown| {
                sorted(shown.to_vec()) == expected
            })
            .await?;
    }
    navigate(browser, "view=overview").await?;
    wait_until("the web UI shows the current controller", async || {
        let quorum = rest.get("/quorum").await?.json;
        let level = &rest.get("/quorum/health").await?.json["featureLevel"];
        let (leader, term) = (&quorum["leaderId"], &quorum["term"]);
        let shown = browser
            .texts("#verdict, #members tr, #events li, #facts dl div")
            .await?
            .concat();
        let parts = [
            format!("Node {leader} is the controller in term {term}."),
            format!("feature level {level}."),
            format!("{leader}\tcontroller\tup"),
            format!("Node {leader} became the controller of voters 1, 2, 3: term {term}"),
            format!("SQL index\n{}", quorum["projection"]["index"]),
        ];
        Ok(parts.iter().all(|part| shown.contains(part)).then_some(()))
    })
    .await
}

fn sorted(mut texts: Vec<String>) -> Vec<String> {
    texts.sort();
    texts
}

/// Gives every node a certificate. The REST port still accepts plaintext.
fn with_certificate(dir: &Path) -> anyhow::Result<QuorumOptions> {
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 90 \
        -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 \
        -addext basicConstraints=critical,CA:FALSE -keyout tls.key -out tls.crt";
    let output = Command::new("openssl")
        .args(arguments.split_whitespace())
        .current_dir(dir)
        .output()?;
    anyhow::ensure!(output.status.success(), "{output:?}");
    let file = |name: &str| dir.join(name).display().to_string();
    let (certificate, key) = (file("tls.crt"), file("tls.key"));
    Ok(QuorumOptions::default()
        .with("tls.server.mode", "permissive")
        .with("tls.server.certificate-file", certificate.as_str())
        .with("tls.server.key-file", key.as_str()))
}

async fn assert_shows_version_and_expiry(browser: &Browser, rest: &Rest) -> anyhow::Result<()> {
    wait_until("every member shows its version and expiry", async || {
        let member = &rest.get("/quorum/health").await?.json["members"][0];
        let (Some(version), Some(expiry)) = (
            member["version"].as_str(),
            member["certificateExpiresAt"].as_i64(),
        ) else {
            return Ok(None);
        };
        let date = format!("new Date({expiry}).toLocaleDateString('sv')");
        let date = browser.value(&date).await?;
        let cells = format!("\t{version}\t{}\t", date.as_str().unwrap());
        let rows = browser.texts("#members tbody tr").await?;
        let complete = rows.iter().filter(|row| row.contains(&cells)).count();
        Ok((complete == 3).then_some(()))
    })
    .await
}

/// Grows the sample data into the cluster of the screenshots, in which broker 108 is being drained.
async fn grow(quorum: &mut Quorum) -> anyhow::Result<()> {
    for id in 104..=108 {
        add_broker(quorum, id).await?;
    }
    let topic = json!({"topicName": "shipments", "assignments": [[108, 104], [105, 106]]});
    quorum.post("/topics", &topic).await?;
    for (name, partitions) in [("clicks", 48), ("inventory", 16), ("invoices", 24)] {
        let topic = json!({"topicName": name, "numPartitions": partitions, "replicationFactor": 3});
        quorum.post("/topics", &topic).await?;
    }
    cordon(quorum, 108).await?;
    let controller = quorum.controller().await?;
    reassign(&quorum.rest(controller)?, "shipments", &[107, 104]).await
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_of_a_follower_shows_the_verdict_through_a_failover() -> anyhow::Result<()> {
    let (browser, dir) = (Browser::start().await?, tempfile::tempdir()?);
    let mut quorum = Quorum::with_sample_data(with_certificate(dir.path())?).await?;
    grow(&mut quorum).await?;
    let controller = quorum.controller().await?;
    let others = quorum.others(controller);
    let rest = quorum.rest(others[0])?;
    browser.open(quorum.node(others[0])?.rest_port).await?;
    assert_matches_rest(&browser, &rest).await?;
    wait_for_text(&browser, "#verdict.good strong", "The cluster is healthy.").await?;
    assert_shows_version_and_expiry(&browser, &rest).await?;

    quorum.node(controller)?.kill()?;
    wait_for_text(&browser, "#verdict.warn p", "no more failures.").await?;
    quorum.fence_broker().await?;
    wait_for_text(&browser, "#events", "Fenced broker 103").await?;
    wait_for_text(&browser, "#totals .bad", "Offline\n1").await?;
    let topic = json!({"topicName": "payments", "numPartitions": 12, "replicationFactor": 2});
    quorum.post("/topics", &topic).await?;
    assert_matches_rest(&browser, &rest).await?;

    let leader = quorum.controller_among(&others).await?;
    let follower = *others.iter().find(|id| **id != leader).unwrap();
    browser.emulate_screen(1280, 960, "light").await?;
    browser.open(quorum.node(follower)?.rest_port).await?;
    let dead = format!("Node {controller}");
    for (selector, part) in [
        ("#events", format!("{dead} stopped responding")),
        // The new controller does not know how far the node had got.
        ("#members", format!("{controller}\tfollower\tdown\t–")),
        ("#verdict li", format!("{dead} is not responding")),
        ("#verdict.bad strong", "Offline partitions: 1.".to_owned()),
    ] {
        wait_for_text(&browser, selector, &part).await?;
    }
    save_picture("page.png", &browser.screenshot().await?)?;
    browser.emulate_screen(375, 960, "dark").await?;
    navigate(&browser, "view=brokers").await?;
    wait_for_text(&browser, "#brokers tbody tr:first-child", "103\tfenced").await?;
    browser.value("document.activeElement.blur()").await?;
    save_picture("page-phone.png", &browser.screenshot().await?)?;

    quorum.node(leader)?.kill()?;
    wait_for_text(&browser, "#verdict.bad strong", "has no controller.").await?;
    quorum.node(follower)?.kill()?;
    wait_for_text(&browser, "#verdict.bad", "This node is not responding.").await?;
    wait_for_text(&browser, "main.stale", "103\tfenced").await?;
    quorum.start_all()?;
    quorum.node(follower)?.wait_until_ready().await?;
    assert_matches_rest(&browser, &quorum.rest(follower)?).await?;
    let events = browser.texts("#events li").await?.concat();
    assert!(events.contains("Fenced broker 103"), "{events}");
    // The quorum is healthy again, but no view may look all-clear.
    navigate(&browser, "view=settings").await?;
    wait_for_text(&browser, "#settings", "num.io.threads").await?;
    wait_for_text(&browser, "#verdict.bad p", "tolerates 1 failure.").await?;
    wait_for_text(&browser, "#verdict strong", "Offline partitions: 1").await?;
    wait_for_text(&browser, "#verdict li", "is fenced").await
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_shows_a_moving_partition_as_reassigning_with_its_progress() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    add_broker(&quorum, 104).await?;
    reassign(&rest, "audit", &[103, 104]).await?;
    let browser = Browser::start().await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    wait_for_text(&browser, "#totals", "Under-replicated\n0\nReassigning\n1").await?;
    wait_for_text(&browser, "#verdict.good", "tolerates no failures.").await?;
    wait_for_first_rows(&browser, "#topics", &["audit\t1 reassigning"]).await?;
    follow(&browser, "#topics a", "audit").await?;
    wait_for_text(&browser, "#partitions tbody", "0\treassigning\t101").await?;
    follow(&browser, ".filters a", "Under-replicated").await?;
    wait_for_text(
        &browser,
        "#partitions",
        "No partitions are under-replicated.",
    )
    .await?;

    follow(&browser, "#tabs a", "Reassignments").await?;
    let awaited = "#reassignments td:nth-child(2)";
    wait_for_text(&browser, awaited, "broker 104 (catching up)").await?;
    let path = "/topics/audit/partitions/0";
    let partition = rest.get(path).await?.json;
    let update = json!({
        "brokerId": 101,
        "brokerEpoch": rest.get("/brokers/101").await?.number("brokerEpoch")?,
        "leaderEpoch": partition["leaderEpoch"],
        "partitionEpoch": partition["partitionEpoch"],
        "isr": [101, 102, 104],
    });
    rest.patch(path, &update).await?.success()?;
    quorum.fence_broker().await?;
    browser
        .wait(awaited, |shown| shown == ["broker 103 (fenced)"])
        .await?;
    navigate(&browser, "topic=audit").await?;
    let marked = "broker 103 (new, down), broker 104 (new), broker 101 (leaving)";
    wait_for_text(&browser, "#partitions td:nth-child(4)", marked).await?;

    for (hash, card) in [
        ("view=reassignments&page=2", "#reassignments"),
        ("view=partitions&filter=offline&after=z:0", "#partitions"),
        ("view=topics&page=2", "#topics"),
        ("view=brokers&page=2", "#brokers"),
    ] {
        navigate(&browser, hash).await?;
        wait_for_text(&browser, card, "past the end of the list.").await?;
    }

    follow(&browser, "#tabs a", "Topics").await?;
    let urgent_first = [
        "sessions\t1 offline 1 under min ISR\t2\t1",
        "orders\t2 under-replicated\t3\t2",
        "audit\t1 reassigning\t1\t2",
    ];
    wait_for_rows(&browser, "#topics", &urgent_first).await
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_shows_broker_load_and_effective_settings() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    add_broker(&quorum, 104).await?;
    cordon(&mut quorum, 104).await?;
    for (resource, set) in [
        ("topics/audit", json!({"retention.ms": 3_600_000})),
        ("brokers/104", json!({"num.io.threads": 16})),
        ("brokers/default", json!({"log.segment.bytes": 2_097_152})),
    ] {
        let (path, body) = (format!("/configs/{resource}"), json!({"set": set}));
        rest.patch(&path, &body).await?.success()?;
    }
    let browser = Browser::start().await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    follow(&browser, "#tabs a", "Brokers").await?;
    let brokers = [
        "104\tcordoned\t0\t0\tkafka-104:9092\t–",
        "101\tonline\t4\t3\t127.0.0.1:9092\t–",
        "102\tonline\t3\t1\t127.0.0.1:9092\t–",
        "103\tonline\t3\t2\t127.0.0.1:9092\t–",
    ];
    wait_for_rows(&browser, "#brokers", &brokers).await?;
    let heights =
        "[...document.querySelectorAll('.bars span')].map(bar => bar.style.height).join()";
    let replicas_and_leaders = "0%,0%,100%,75%,75%,25%,75%,50%";
    assert_eq!(browser.value(heights).await?, replicas_and_leaders);

    // A change refreshes this view and the banner, but requests nothing for the other views.
    browser.value("performance.clearResourceTimings()").await?;
    add_broker(&quorum, 105).await?;
    wait_for_text(&browser, "#brokers", "105\tonline").await?;
    let requested = "performance.getEntriesByType('resource').map(file => file.name).join()";
    let requested = browser.value(requested).await?.to_string();
    assert!(requested.contains("/load"), "{requested}");
    for path in ["/topics", "/partitions", "/reassignments"] {
        assert!(!requested.contains(path), "{requested}");
    }

    follow(&browser, "#brokers a", "104").await?;
    wait_for_rows(&browser, "#broker", &["TLS\tkafka-104:9093\tSSL"]).await?;
    let inherited = "log.segment.bytes\t2097152\tcluster default";
    let own = "num.io.threads\t16\tbroker";
    wait_for_first_rows(&browser, "#settings", &[own, inherited]).await?;
    navigate(&browser, "broker=102").await?;
    let hosted = [
        "audit\t0\tin sync\t101\t101, 102\t101, 102",
        "orders\t0\tin sync\t101\t101, 102\t101, 102",
        "orders\t1\tin sync\t102\t102, 103\t102, 103",
    ];
    wait_for_rows(&browser, "#partitions", &hosted).await?;
    follow(&browser, "#partitions a", "audit").await?;
    let overrides = [
        "retention.ms\t3600000\ttopic",
        "segment.bytes\t2097152\tcluster default",
    ];
    wait_for_first_rows(&browser, "#settings", &overrides).await?;
    wait_for_text(&browser, "#settings", "cleanup.policy\tdelete\tdefault").await?;
    follow(&browser, "#tabs a", "Settings").await?;
    wait_for_first_rows(&browser, "#settings", &[inherited]).await
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_shows_a_long_setting_without_hiding_the_others() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let pairs: Vec<String> = (0..500).map(|it: u32| format!("{it}:101")).collect();
    let throttled = pairs.join(",");
    let body = json!({"set": {"leader.replication.throttled.replicas": throttled}});
    let rest = quorum.rest(1)?;
    rest.patch("/configs/topics/audit", &body)
        .await?
        .success()?;
    let browser = Browser::start().await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    navigate(&browser, "topic=audit").await?;
    wait_for_text(&browser, "#settings tbody tr:first-child", &throttled).await?;
    let height = "document.querySelector('#settings tbody tr').offsetHeight";
    let height = browser.value(height).await?;
    assert!(height.as_u64().unwrap() < 150, "{height}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_handles_10000_topics_on_a_small_screen_by_keyboard() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let longest = "a".repeat(249);
    let topic = json!({"topicName": longest, "assignments": [[101]]});
    quorum.post("/topics", &topic).await?;
    fill(&quorum.rest(1)?).await?;
    quorum.fence_broker().await?;
    let topic = json!({"topicName": "wide", "numPartitions": 10_000, "replicationFactor": 1});
    quorum.post("/topics", &topic).await?;
    for id in 1_000..1_197 {
        let broker = json!({"id": id, "host": "h", "port": id, "rack": MARKUP});
        quorum.post("/brokers", &broker).await?;
    }
    let browser = Browser::start().await?;
    browser.emulate_screen(375, 700, "light").await?;
    let began = Instant::now();
    browser.open(quorum.node(1)?.rest_port).await?;
    wait_for_text(&browser, "#totals", "Topics\n10,005").await?;
    println!("FIGURE web UI with 10,000 topics: {:?}", began.elapsed());
    wait_for_text(&browser, "#topics tbody tr:first-child", "sessions").await?;
    assert_eq!(browser.texts(".chart a").await?.len(), 200);

    let (topic, absent) = (format!("topic={longest}"), "This topic does not exist.");
    let injected = format!("topic={}", MARKUP.replace('&', "%26"));
    for (hash, selector, part) in [
        ("view=overview", "#totals", "Brokers\n200"),
        ("view=brokers", "#brokers", MARKUP),
        ("broker=1000", "#broker", MARKUP),
        ("view=topics&sort=name", "#topics", longest.as_str()),
        (topic.as_str(), "#topic", longest.as_str()),
        (injected.as_str(), "#topic h2", MARKUP),
        (injected.as_str(), "#topic", absent),
        ("view=partitions", "#partitions", longest.as_str()),
        ("view=settings", "#settings", "num.io.threads"),
    ] {
        navigate(&browser, hash).await?;
        wait_for_text(&browser, selector, part).await?;
        assert_is_text_and_fits(&browser).await?;
    }
    let same_origin =
        "performance.getEntriesByType('resource').every(file => file.name.startsWith(origin))";
    assert_eq!(browser.value(same_origin).await?, true);
    let brightness = "Number(getComputedStyle(document.body).backgroundColor.match(/[0-9]+/))";
    assert!(browser.value(brightness).await?.as_u64().unwrap() > 200);
    browser.emulate_screen(375, 700, "dark").await?;
    assert!(browser.value(brightness).await?.as_u64().unwrap() < 50);

    assert_pages_and_sorts(&browser).await?;
    assert_keeps_the_users_place(&browser, &quorum).await
}

async fn assert_pages_and_sorts(browser: &Browser) -> anyhow::Result<()> {
    // The table is sorted, but a chart that labels only some brokers stays in the order of IDs.
    navigate(browser, "view=brokers&sort=id&order=desc").await?;
    wait_for_text(browser, "#brokers tbody tr:first-child", "1196\t").await?;
    wait_for_text(browser, ".chart a:first-child .label", "101").await?;

    let wide = "wide\tin sync\t10,000\t1";
    follow(browser, "#tabs a", "Topics").await?;
    wait_for_text(browser, "#topics .pager", "1–100 of 10,005").await?;
    browser.press(&TAB.to_string()).await?;
    assert_eq!(focused(browser).await?, "Partitions");
    follow(browser, "#topics th a", "Partitions").await?;
    wait_for_first_rows(browser, "#topics", &[wide]).await?;
    follow(browser, "#topics th a", "Name").await?;
    wait_for_text(browser, "#topics tbody tr:nth-child(2)", "audit").await?;
    follow(browser, ".pager a", "Next").await?;
    wait_for_text(browser, "#topics .pager", "101–200 of 10,005").await?;
    assert_eq!(focused(browser).await?, "Next");
    follow(browser, ".pager a", "Last").await?;
    let last = ["filler-9-98", "filler-9-99", "orders", "sessions", "wide"];
    browser.wait("#topics td a", |names| names == last).await?;
    follow(browser, "#topics th a", "Name").await?;
    wait_for_first_rows(browser, "#topics", &[wide]).await?;

    follow(browser, "#topics td a", "wide").await?;
    follow(browser, "#partitions .pager a", "Last").await?;
    let numbers: Vec<String> = (9_900..10_000).map(|it: u32| it.to_string()).collect();
    browser
        .wait("#partitions td:first-child", |shown| shown == numbers)
        .await
}

/// Checks that a refresh moves neither the focus, nor the selection, nor the scroll position.
async fn assert_keeps_the_users_place(browser: &Browser, quorum: &Quorum) -> anyhow::Result<()> {
    let create = async |name: &str| {
        let topic = json!({"topicName": name, "assignments": [[101]]});
        quorum.post("/topics", &topic).await?;
        wait_for_text(browser, "#topics", name).await
    };
    navigate(browser, "view=topics&sort=name&order=desc").await?;
    wait_for_text(browser, "#topics", "wide").await?;
    let list = "document.querySelector('#topics .scroll')";
    browser.value(&format!("{list}.scrollTop = 300")).await?;
    create("zones").await?;
    let offset = browser.value(&format!("{list}.scrollTop")).await?;
    // The browser may add the height of the new row, to keep the same rows in view.
    assert!(offset.as_f64().unwrap() >= 300.0, "{offset}");

    navigate(browser, "view=topics&sort=name").await?;
    wait_for_text(browser, "#topics", "audit").await?;
    browser.press("/SSion").await?;
    browser
        .wait("#topics td a", |names| names == ["sessions"])
        .await?;
    browser.press(&ENTER.to_string()).await?;
    let select = "getSelection().selectAllChildren(document.activeElement)";
    browser.value(select).await?;
    create("mission").await?;
    assert_eq!(browser.value("String(getSelection())").await?, "sessions");
    browser.press(&ENTER.to_string()).await?;
    let partitions = [
        "0\tin sync\t101\t101\t101",
        "1\toffline\t–\tbroker 103 (down)\t103",
    ];
    wait_for_rows(browser, "#partitions", &partitions).await?;
    browser.press(&ESCAPE.to_string()).await?;
    browser.wait("#topic", <[String]>::is_empty).await?;
    assert_eq!(focused(browser).await?, "sessions");
    Ok(())
}

async fn fill(rest: &Rest) -> anyhow::Result<()> {
    let mut clients = tokio::task::JoinSet::new();
    for client in 0..20 {
        let rest = rest.clone();
        clients.spawn(async move {
            for number in 0..500 {
                let topic = json!({"topicName": format!("filler-{client}-{number}"), "assignments": [[101, 102]]});
                rest.post("/topics?ack=applied", &topic).await?.success()?;
            }
            anyhow::Ok(())
        });
    }
    clients.join_all().await.into_iter().collect()
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_prompts_for_a_token_and_can_be_disabled() -> anyhow::Result<()> {
    let (browser, mut quorum) = (
        Browser::start().await?,
        Quorum::with_sample_data(QuorumOptions::of(1)).await?,
    );
    let accounts = reader_account(&quorum.dir())?;
    let node = quorum.node(1)?;
    let mut open_with = async |key: &str, value: &str| {
        node.stop().await?;
        node.set(key, value);
        node.start()?;
        node.wait_until_ready().await?;
        browser.open(node.rest_port).await
    };
    open_with("auth.file", &accounts).await?;
    wait_for_text(&browser, "#verdict", "requires a token").await?;
    browser.press(&format!("wrong{ENTER}")).await?;
    wait_for_text(&browser, "#verdict", "Invalid token").await?;
    assert!(browser.texts("main").await?.is_empty());
    browser.press(&format!("{READER_TOKEN}{ENTER}")).await?;
    wait_for_text(&browser, "#topics", "orders").await?;
    open_with("server.page", "False").await?;
    wait_for_text(&browser, "body", "no such path").await
}
