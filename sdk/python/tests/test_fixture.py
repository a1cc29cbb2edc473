import rollcall


def test_the_fixture_starts_a_cluster_that_connect_finds(rollcall_client):
    rollcall_client.put("/a/b", "1")
    with rollcall.connect() as other:
        assert other.get("/a/b").text == "1"
